"""A COMMIT or a look-up may wait for a synchronous standby. If that wait is cancelled, the server reports success with a warning."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from ..ground.driver import is_a, unwrapped
from ..ground.errors import Unconfirmed
from .base import replaced

# The server's function that sends the warning.
WAIT = "SyncRepWaitForLSN"

# How often psycopg looks for a signal, in seconds.
INTERVAL = 0.1


@contextmanager
def uncancelled(connection: Any) -> Iterator[None]:
    """For any object that may be a driver's connection. A stop closes it, and sends no cancel. Raises after somebody else's cancel."""
    if is_a(connection, "psycopg", "BaseConnection"):
        with on_psycopg(unwrapped(connection), is_a(connection, "psycopg", "AsyncConnection")):
            yield
    elif is_a(connection, "asyncpg", "Connection") and not connection.is_closed():
        with on_asyncpg(unwrapped(connection)):
            yield
    else:
        yield


@contextmanager
def on_psycopg(connection: Any, is_async: bool) -> Iterator[None]:
    from psycopg import waiting

    senders = []

    def note(notice: Any) -> None:
        senders.append(notice.source_function)

    def wait(steps: Any, *_: Any, **__: Any) -> Any:
        try:
            return waiting.wait(steps, connection.pgconn.socket, INTERVAL)
        except KeyboardInterrupt:
            connection.pgconn.finish()
            raise

    async def wait_async(steps: Any, *_: Any, **__: Any) -> Any:
        # Early releases of 3.1 take no interval here.
        interval = [INTERVAL] if waiting.wait_async.__code__.co_argcount > 2 else []
        try:
            return await waiting.wait_async(steps, connection.pgconn.socket, *interval)
        except BaseException as error:
            if not isinstance(error, Exception):
                connection.pgconn.finish()
            raise

    connection.add_notice_handler(note)
    try:
        with replaced(connection, wait=wait_async if is_async else wait):
            yield
    finally:
        connection.remove_notice_handler(note)
    if WAIT in senders:
        raise Unconfirmed


@contextmanager
def on_asyncpg(connection: Any) -> Iterator[None]:
    import asyncio

    senders = []

    def note(_: Any, notice: Any) -> None:
        senders.append(notice.server_source_function)

    connection.add_log_listener(note)
    try:
        yield
    except (asyncio.CancelledError, asyncio.TimeoutError):
        # This also ends the task that would send the cancel.
        connection.terminate()
        raise
    finally:
        connection.remove_log_listener(note)
    if WAIT in senders:
        raise Unconfirmed
