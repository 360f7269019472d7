"""Who may run when, what is reported, and the response."""
