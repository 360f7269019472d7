"""Who may run when, each message's outcome, and the response."""
