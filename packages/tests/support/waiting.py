"""Waits for an event instead of a fixed time."""

import time

# Only a failing test waits this long, so the limit can be generous.
SECONDS_MAX = 60


def wait_until(condition):
    until = time.monotonic() + SECONDS_MAX
    while not condition():
        if time.monotonic() > until:
            raise TimeoutError(f"the condition was not met within {SECONDS_MAX} s")
        time.sleep(0.01)


def wait_for_transactions(database):
    """Waits until each transaction that has written has ended, and so has released its locks."""
    writers = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND backend_xid IS NOT NULL"
    wait_until(lambda: not database.one(writers))
