"""What a user starts on Postgres: create_inbox and exactly_once."""
