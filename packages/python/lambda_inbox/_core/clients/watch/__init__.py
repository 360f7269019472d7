"""Sees what a handler does through the inbox's own client, outside of `tx`. It sends no query."""

from __future__ import annotations

from inspect import ismethod
from typing import Any

from ...ground.driver import is_a
from .pools import watch_connection, watch_pool, watch_taken_connections
from .run import Run


def watch_from_the_start(shared: Any) -> None:
    """Patches a pool in create_inbox, because the application may store one of its methods, as in `borrow = pool.getconn`."""
    # A test's mock has no real method, and must keep its own.
    if ismethod(getattr(shared, "getconn", None)):
        watch_pool(shared)


def watch(run: Run, watches_tx: bool) -> None:
    """Call it before each handler. The hooks stay on the client, and do nothing for code that no handler has started.

    We also watch `tx` if tasks may share it, or if it is an adapter's, which has no fence."""
    if is_a(run.shared, "sqlalchemy", "Engine"):
        from .engine import watch_engine

        watch_engine(run)
    elif isinstance(run.shared, str):
        from .django import watch_threads

        watch_threads()
    else:
        if run.shared is not None:
            watch_pool(run.shared)
            watch_taken_connections(run.shared)
        if watches_tx:
            watch_connection(run.driver)
