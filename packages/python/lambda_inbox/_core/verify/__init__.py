"""Handles the direct invocations of `inboxctl verify`."""
