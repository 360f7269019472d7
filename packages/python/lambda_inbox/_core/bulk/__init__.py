"""The handler for a whole batch. docs/guide/batches.md has its rules."""
