"""Reads the events of the six sources, their envelopes and their bodies."""
