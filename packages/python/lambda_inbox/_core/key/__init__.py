"""Which message is the same one."""
