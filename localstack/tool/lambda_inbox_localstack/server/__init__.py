"""The code that runs inside LocalStack. Most of it runs functions as processes instead of containers."""
