"""The errors that joining may have caused. They fail the message even if the application catches them, because the message would
otherwise commit only part of its writes. tests/conformance/handlers/joined_errors.json has the cases. A lock timeout is such an
error too, unless the application has set that timeout: see joined_lock_timeouts.json in the same folder."""

# The message runs again after these. The application's own retry would have the same snapshot and hold the same locks.
CONFLICTS = ("40001", "40P01")

REFUSALS = {
    "25001": "a statement that needs a transaction of its own, or none, cannot join the message's transaction: remove it, or run it in "
    "inbox.outside",
    "2D000": "a procedure or DO block that commits cannot join the message's transaction, nor can SET CONSTRAINTS ALL IMMEDIATE: remove "
    "the COMMIT, name the constraints, or run it in inbox.outside",
    "55006": "a statement such as TRUNCATE or ALTER TABLE found its table in use (55006), because with join, cursors and deferred checks "
    "can last until the message ends: close the cursors first, or use DELETE",
    "55P04": "a new enum value cannot be used before the message has committed (55P04): add it in a migration, or in inbox.outside",
    "42P03": "a cursor with that name already exists (42P03), because with join, a commit does not close cursors: close each named cursor",
    "53200": "the server is out of memory or locks (53200), and with join, all locks last until the message ends: use fewer tables and "
    "advisory locks in one message, or raise max_locks_per_transaction",
}
