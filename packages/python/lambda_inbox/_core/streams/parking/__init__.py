"""Keeps the failed records of sources that take no single record back."""
