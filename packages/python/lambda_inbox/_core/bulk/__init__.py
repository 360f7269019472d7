"""The handler for a whole batch. docs/guide/scaling.md#bulk-handlers has its rules."""
