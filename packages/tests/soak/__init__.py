"""Checks that a warm function's memory, descriptors and threads stay flat while messages fail."""
