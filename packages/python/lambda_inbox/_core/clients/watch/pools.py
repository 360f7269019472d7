"""Watches the pools of psycopg, psycopg2 and asyncpg. They have no listeners, so we wrap the methods of what a handler takes."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable
from contextlib import nullcontext
from functools import cache, lru_cache, partial, wraps
from typing import Any, TypeVar
from weakref import WeakKeyDictionary, WeakSet

from ...ground.driver import is_a, unwrapped
from ...ground.patches import patch_class_of, patch_cursor_factory, patch_pool, patch_psycopg2_extras
from ...ground.statement import sql_of_call
from ...ground.threads import current_calls
from ..call_writes import note_query
from ..drivers import is_connection
from .run import current_run, run_on

T = TypeVar("T")

OF_PSYCOPG2 = ("execute", "executemany", "copy_from", "copy_expert")
OF_ASYNCPG = ("execute", "executemany", "fetch", "fetchrow", "fetchval", "fetchmany", "prepare", "copy_to_table", "copy_records_to_table")

# The id() of each connection's pool or engine. The pool itself would keep its connections alive.
_owners: WeakKeyDictionary[Any, int] = WeakKeyDictionary()
# The owner of the connections that `connect` has opened.
_CONNECT = object()
_pools_in_use: WeakSet[Any] = WeakSet()


def watch_pool(pool: Any) -> None:
    if hasattr(pool, "_inbox_watches"):
        return
    if is_a(pool, "asyncpg", "Pool"):
        patch_class_of(pool, _subclass(pool.__class__, ("_acquire",), _taking))
    elif is_a(pool, "psycopg_pool", "AsyncConnectionPool"):
        patch_class_of(pool, _subclass(pool.__class__, ("getconn",), _taking))
    else:
        patch_pool(pool, getconn=partial(_wrap_getconn, pool), putconn=_wrap_putconn)


def watch_taken_connections(pool: Any) -> None:
    """Watches the connections that were taken before the first message. Only the pools of psycopg2 know them."""
    if hasattr(pool, "_used") and pool not in _pools_in_use:
        _pools_in_use.add(pool)
        for connection in list(pool._used.values()):
            watch_connection(connection, pool)


def watch_connection(given: Any, owner: Any = None) -> None:
    connection = unwrapped(getattr(given, "_con", given))
    if is_a(connection, "asyncpg", "Connection"):
        patch_class_of(connection, _subclass(connection.__class__, OF_ASYNCPG, _seeing))
    elif is_a(connection, "psycopg", "BaseConnection"):
        # Each query passes one of these, while it has the connection's lock.
        patch_cursor_factory(connection, _subclass(connection.cursor_factory, ("_convert_query",), _seeing))
        patch_class_of(connection, _subclass(connection.__class__, ("_exec_command",), _seeing))
    elif is_a(connection, "psycopg2", "connection"):
        extensions = sys.modules["psycopg2.extensions"]
        # A class such as RealDictConnection chooses its cursors only as long as it has no factory.
        if connection.cursor_factory or type(connection).cursor is extensions.connection.cursor:
            patch_cursor_factory(connection, _subclass(connection.cursor_factory or extensions.cursor, OF_PSYCOPG2, _seeing))
        if "psycopg2.extras" in sys.modules:
            _watch_extras()
    else:
        return
    if owner is not None:
        _owners[connection] = id(owner)


def watch_opened(connection: T) -> T:
    """Watches a connection from `connect` for the handlers of every inbox. The application may have opened it before they began."""
    watch_connection(connection, _CONNECT)
    return connection


def unwatch_opened(connection: Any) -> None:
    """For a connection that an engine has opened with `connect`, and that the inbox now guards in another way."""
    if _owners.get(connection) == id(_CONNECT):
        del _owners[connection]


def _wrap_getconn(pool: Any, take: Any) -> Any:
    def getconn(*arguments: Any, **options: Any) -> Any:
        if not (run := run_on(pool)):
            return take(*arguments, **options)
        if run.joins:
            loan = run.active_loan()
            has_keys = is_a(pool, "psycopg2", "AbstractConnectionPool")
            return loan.connect(*arguments, **options) if has_keys else loan.connect()
        with run.waiting():
            connection = take(*arguments, **options)
        watch_connection(connection, pool)
        return connection

    return getconn


def _wrap_putconn(give_back: Any) -> Any:
    def putconn(conn: Any = None, *arguments: Any, **options: Any) -> Any:
        return conn.close() if hasattr(conn, "_joined") else give_back(conn, *arguments, **options)

    return putconn


@cache
def _watch_extras() -> None:
    """`cursor(cursor_factory=...)` ignores the connection's factory, and is written in C."""
    for name in OF_PSYCOPG2:
        patch_psycopg2_extras(name, partial(_seeing, name))


@lru_cache(64)
def _subclass(kind: Any, names: tuple[str, ...], wrap: Callable[[str, Any], Any]) -> Any:
    if hasattr(kind, "_inbox_watches") or not isinstance(kind, type):
        return kind
    methods = {name: wrap(name, _inherited(kind, name)) for name in names if hasattr(kind, name)}
    return type(kind.__name__, (kind,), {"__slots__": (), "__module__": kind.__module__, "_inbox_watches": True, **methods})


def _inherited(kind: Any, name: str) -> Any:
    """Looks the method up at each call, because a test or a tracer may replace it."""

    def call(self: Any, *arguments: Any, **options: Any) -> Any:
        method = getattr(kind, name)
        return (method.__get__(self, type(self)) if hasattr(method, "__get__") else method)(*arguments, **options)

    async def call_later(self: Any, *arguments: Any, **options: Any) -> Any:
        return await call(self, *arguments, **options)

    return call_later if inspect.iscoroutinefunction(getattr(kind, name)) else call


def _taking(_: str, method: Any) -> Any:
    async def take(pool: Any, *arguments: Any, **options: Any) -> Any:
        run = run_on(pool)
        with run.waiting() if run else nullcontext():
            connection = await method(pool, *arguments, **options)
        if run:
            watch_connection(connection, pool)
        return connection

    return take


def _seeing(name: str, method: Any) -> Any:
    """Wraps a method of a cursor or a connection."""

    def call(self: Any, *arguments: Any, **options: Any) -> Any:
        connection = getattr(self, "connection", self)
        connection = unwrapped(getattr(connection, "_lender", connection))
        # A write through `tx` is in the message's transaction even in `inbox.outside`, which has no run.
        if current_calls():
            note_query(connection, sql_of_call(self, name, arguments, options))
        if run := current_run():
            if connection is run.driver or _owners.get(connection) == id(run.shared):
                run.see(sql_of_call(self, name, arguments, options), connection)
            # An adapter's `tx` may hide its connection, which could be this one.
            elif _owners.get(connection) == id(_CONNECT) and is_connection(run.driver):
                run.see(sql_of_call(self, name, arguments, options), connection, is_second_connection=True)
        # A tracer's wrapper must be bound.
        return method.__get__(self, type(self))(*arguments, **options)

    async def call_later(self: Any, *arguments: Any, **options: Any) -> Any:
        return await call(self, *arguments, **options)

    return wraps(method)(call_later if inspect.iscoroutinefunction(method) else call)
