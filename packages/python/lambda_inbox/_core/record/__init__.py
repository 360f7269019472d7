"""A record, how it gets its key, and what has happened to it."""
