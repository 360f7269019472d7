"""Installs every change to Python or to the user's clients that outlasts a message. The patches follow a handler into its threads, find
unawaited tasks, unflushed changes, and writes outside of `tx` or inside a call of `once`, and implement `join`. Calls outside of a handler
pass through unchanged.

A `Wrap` takes the original function and returns its replacement. The replacements live with the code that needs them."""

from __future__ import annotations

import gc
import sys
import threading
import warnings
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

Wrap = Callable[[Any], Any]


def patch_threads(start: Wrap, submit: Wrap) -> None:
    _wrap(threading.Thread, "start", start)
    _wrap(ThreadPoolExecutor, "submit", submit)


def patch_task_factory(loop: Any, factory: Wrap) -> None:
    loop.set_task_factory(factory(loop.get_task_factory()))


def patch_unawaited_coroutines(warn: Wrap, on_collection: Callable[[str, Any], None]) -> None:
    """CPython calls this function of `warnings` when it frees a coroutine that was never awaited, whatever the filters are."""
    vars(warnings)["_warn_unawaited_coroutine"] = warn(vars(warnings).get("_warn_unawaited_coroutine"))
    gc.callbacks.append(on_collection)


def patch_pool(pool: Any, getconn: Wrap, putconn: Wrap) -> None:
    """For a synchronous pool of psycopg or psycopg2."""
    _wrap(pool, "getconn", getconn)
    _wrap(pool, "putconn", putconn)
    pool._inbox_watches = True


def patch_class_of(pool_or_connection: Any, subclass: type) -> None:
    pool_or_connection.__class__ = subclass


def patch_cursor_factory(connection: Any, subclass: type) -> None:
    connection.cursor_factory = subclass


def patch_psycopg2_extras(method: str, wrap: Wrap) -> None:
    extras = sys.modules["psycopg2.extras"]
    for cursor_class in extras.DictCursorBase, extras.NamedTupleCursor:
        _wrap(cursor_class, method, wrap)


def patch_engine(engine: Any, before_cursor_execute: Callable[..., None], connect: Wrap) -> None:
    """`connect` wraps that method of the engine's pool, and of each pool that replaces it."""
    listen = sys.modules["sqlalchemy.event"].listen
    listen(engine, "before_cursor_execute", before_cursor_execute)
    listen(engine, "engine_disposed", lambda _: _wrap(engine.pool, "connect", connect))
    _wrap(engine.pool, "connect", connect)
    engine._inbox_watches = True


def patch_sessions(after_transaction_create: Callable[..., None], after_attach: Callable[..., None], close: Wrap) -> None:
    listen = sys.modules["sqlalchemy.event"].listen
    session_class = sys.modules["sqlalchemy.orm"].Session
    listen(session_class, "after_transaction_create", after_transaction_create)
    listen(session_class, "after_attach", after_attach)
    _wrap(session_class, "close", close)


def patch_session_changes(transient_to_pending: Callable[..., None], change: Wrap, delete: Wrap, flush: Wrap) -> None:
    """SQLAlchemy has no event for a change to any attribute, or for the moment at which an object is marked as deleted."""
    orm = sys.modules["sqlalchemy.orm"]
    sys.modules["sqlalchemy.event"].listen(orm.Session, "transient_to_pending", transient_to_pending)
    _wrap(orm.InstanceState, "_modified_event", change)
    _wrap(orm.Session, "delete", delete)
    _wrap(orm.Session, "flush", flush)


def patch_django_connections(connection_created: Any, execute_wrapper: Callable[..., Any]) -> None:
    """Adds the wrapper to each connection that Django opens from now on."""

    def add_wrapper(connection: Any, **_: Any) -> None:
        if execute_wrapper not in connection.execute_wrappers:
            # It must be the first, because the end of a `with connection.execute_wrapper(...)` removes the last.
            connection.execute_wrappers.insert(0, execute_wrapper)

    connection_created.connect(add_wrapper, weak=False)


def _wrap(owner: Any, name: str, wrap: Wrap) -> None:
    setattr(owner, name, wrap(getattr(owner, name)))
