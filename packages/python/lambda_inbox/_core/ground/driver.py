"""Runs SQL with whatever driver the user has."""

import inspect
import logging
import os
from contextlib import suppress
from functools import lru_cache
from typing import Any

# The status of a connection of psycopg that waits for an answer.
PSYCOPG_ACTIVE = 1

# The other transaction statuses, which have the same numbers in psycopg and psycopg2.
IDLE, OPEN, IN_ERROR = 0, 2, 3


async def _execute(run: Any, sql: str) -> Any:
    """`run` is a function, or a cursor of the DB-API, or a connection of SQLAlchemy."""
    run = getattr(run, "exec_driver_sql", run)
    if not hasattr(run, "execute"):
        return await _value(run(sql))
    result = await _value(run.execute(sql))
    return run if result is None else result


async def _first(result: Any) -> Any:
    """The first value of a result, which may be a cursor, rows, a row or the value itself."""
    if hasattr(result, "fetchone"):
        result = await _value(result.fetchone())
    if result is None or isinstance(result, str):
        return result
    values = result.values() if hasattr(result, "values") else result
    return await _first(next(iter(values), None))


async def _roll_back(query: Any) -> None:
    """Ends what a handler may have left open on this connection."""
    try:
        connection = getattr(await _execute(query, "ROLLBACK"), "connection", None)
        # psycopg2 does not notice a ROLLBACK that is sent as text. It would begin no transaction for the next handler.
        if connection is not None and is_a(connection, "psycopg2", "connection") and not connection.autocommit:
            connection.rollback()
    except Exception as error:  # noqa: BLE001 - each driver has its own errors
        logging.getLogger("lambda_inbox").debug("the connection cannot be used: %s", type(error).__name__)


async def _value(result: Any) -> Any:
    return await result if inspect.isawaitable(result) else result


def _check(run: Any, name: str) -> None:
    if not callable(run) and not hasattr(run, "execute"):
        raise TypeError(f"{name} takes a cursor, or a function that runs SQL and returns the result")


def _finish(steps: Any) -> Any:
    """Runs a coroutine that never waits, because neither the handler nor the driver is asynchronous."""
    try:
        steps.send(None)
    except StopIteration as finished:
        return finished.value
    steps.close()
    raise TypeError("an asynchronous driver needs an `async def` handler")


def _started(steps: Any) -> Any:
    """Runs a coroutine from now on, also if nobody awaits it."""
    import asyncio

    return asyncio.ensure_future(steps)


def is_a(value: Any, package: str, *names: str) -> bool:
    """Like isinstance, without an import. A tracer's wrapper has the `__class__` of what it wraps."""
    return _inherits(value.__class__, package, names)


# A tracer may make a class for each connection, so the cache needs a limit.
@lru_cache(256)
def _inherits(kind: type, package: str, names: tuple[str, ...]) -> bool:
    return any(base.__name__ in names and base.__module__.partition(".")[0] == package for base in kind.__mro__)


def unwrapped(value: Any) -> Any:
    """The connection or cursor within the wrappers of tracers."""
    return unwrapped(value.__wrapped__) if hasattr(value, "__wrapped__") else value


def close_now(connection: Any) -> None:
    """Closes a driver's connection without waiting for the server."""
    with suppress(Exception):
        if is_a(connection, "asyncpg", "Connection"):
            connection.terminate()
        elif is_a(connection, "psycopg2", "connection"):
            connection.close()
        # If another thread or task uses the connection, closing it could crash the process.
        elif not connection.lock.locked():
            connection.pgconn.finish()


def shut_socket(connection: Any) -> None:
    """Wakes the thread that waits for an answer on a connection of psycopg or psycopg2."""
    import socket

    with suppress(Exception), socket.socket(fileno=os.dup(connection.fileno())) as own:
        own.shutdown(socket.SHUT_RDWR)


async def _below_session(run: Any) -> Any:
    """A session of SQLAlchemy takes no plain text, so we take the connection of its transaction."""
    owner: Any = run.__self__ if getattr(run, "__name__", None) == "execute" and inspect.ismethod(run) else run
    if is_a(owner, "sqlalchemy", "Session", "AsyncSession", "scoped_session", "async_scoped_session"):
        return await _value(owner.connection())
    return run
