"""Waits for an event instead of a fixed time."""

import time
from contextlib import suppress

# Only a failing test waits this long, so the limit can be generous.
SECONDS_MAX = 60


def wait_until(condition, event="the condition is met", ignore=()):
    """Returns the first true result of `condition`. The errors in `ignore` count as a false result."""
    deadline = time.monotonic() + SECONDS_MAX
    while True:
        with suppress(ignore):
            if result := condition():
                return result
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out after {SECONDS_MAX} s while waiting until {event}")
        time.sleep(0.02)


def wait_for_transactions(database):
    """Waits until each transaction that has written has ended, and so has released its locks."""
    writers = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND backend_xid IS NOT NULL"
    wait_until(lambda: not database.one(writers))
