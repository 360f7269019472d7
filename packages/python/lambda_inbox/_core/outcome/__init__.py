"""The closed list of outcomes, and which one a message gets."""
