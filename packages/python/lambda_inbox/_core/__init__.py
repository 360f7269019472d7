"""The inside of the package, which users do not import. docs/ARCHITECTURE.md has its map."""
