"""Keeps a stop from costing a psycopg pool a connection. That pool cleans up only after an `Exception`, which a stop is not.

This works on the call stack, so it also covers the pools that the inbox has never seen, such as that of a second Django database.

Wrapping each pool's checkout would miss those, and would break Django backends with a different kind of pool.
"""

from __future__ import annotations

from collections.abc import Iterable
from types import FrameType

from .driver import shut_socket


def prepare_pool_for_stop(frames: Iterable[FrameType]) -> bool:
    """Withdraws a pending request for a connection, or interrupts the pool's own query. Returns False if the stop must wait a moment."""
    calls = {frame.f_code.co_name: frame for frame in frames if str(frame.f_globals.get("__name__")).startswith("psycopg_pool.")}
    if wait := calls.get("wait"):
        # Otherwise the waiter would stay in the pool's queue and be given the next connection. `ConnectionPool.wait` has no waiter.
        waiter = wait.f_locals["self"]
        return not hasattr(waiter, "fail") or bool(waiter.fail(TimeoutError()))
    if query := calls.get("_check_connection") or calls.get("_reset_connection"):
        # The pool's own query may never get an answer. If it fails, the pool replaces the connection.
        shut_socket(query.f_locals.get("conn"))
        return False
    # A NullConnectionPool counts a connection only once it is open, and any pool sleeps without one after a failed check.
    may_block = "_connect" in calls or any(frame.f_locals.get("attempt") for frame in calls.values())
    return may_block or not calls.keys() & {"getconn", "putconn"}
