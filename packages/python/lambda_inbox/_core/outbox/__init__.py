"""Messages for other services."""
