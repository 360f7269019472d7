"""Opens the package's own connections."""
