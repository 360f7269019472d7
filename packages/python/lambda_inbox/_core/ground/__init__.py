"""What all other folders use: errors, the log, time, and quoting."""
