"""Finds a write that a handler of exactly_once makes after it has committed its claim. A failure between the two would lose it.

That handler has its own connections, so we see its queries as a profiler does. That is slow, and leaves nothing behind."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from types import FrameType
from typing import Any

from .._core.ground.driver import is_a
from .._core.ground.place import place_of_caller
from .._core.ground.statement import text_of, write_of

# The modules and functions that each query passes, with the name of the argument that has its SQL. psycopg2 is written in C.
QUERIES = {
    ("psycopg", "_convert_query"): "query",
    ("pg8000", "execute"): "operation",
    **{("asyncpg", name): "query" for name in ("execute", "_execute", "_executemany")},
    ("sqlalchemy", "_prepare"): "operation",
}

_handler: ContextVar[_Handler | None] = ContextVar("handler", default=None)


class _Handler:
    # The connection of its claim.
    connection: Any = None
    has_begun = has_ended = False

    def follow(self) -> None:
        if self.connection is not None and not self.has_ended:
            is_open = _is_in_transaction(self.connection)
            self.has_begun, self.has_ended = self.has_begun or is_open, self.has_begun and not is_open


class LateWrites:
    def __init__(self) -> None:
        # The first one of each message, by its id.
        self.found: dict[str, str] = {}
        self._running: dict[_Handler, str] = {}

    @contextmanager
    def watching(self, message_id: str) -> Iterator[None]:
        token = _handler.set(handler := _Handler())
        self._running[handler] = message_id
        # A real profiler goes first.
        if not sys.getprofile():
            sys.setprofile(self._see)
        try:
            yield
        finally:
            _handler.reset(token)
            del self._running[handler]
            if not self._running and sys.getprofile() == self._see:
                sys.setprofile(None)

    def _see(self, frame: FrameType, event: str, function: Any) -> None:
        if not (handler := _handler.get()):
            return
        # An error here would land in the handler.
        with suppress(Exception):
            handler.follow()
            owner, sql = _query_of(frame, event, function)
            if ".claim_message(" in sql:
                # A handler may try again after a rollback.
                handler.connection, handler.has_begun, handler.has_ended = _connection_of(owner), False, False
                self.found.pop(self._running[handler], None)
            elif handler.has_ended and sql and (write := write_of(sql)):
                self.found.setdefault(self._running[handler], f"{write} at {place_of_caller()}")


def _query_of(frame: FrameType, event: str, function: Any) -> tuple[Any, str]:
    """The cursor or connection, and the SQL."""
    if event == "c_return" and function.__name__.startswith("execute") and is_a(function.__self__, "psycopg2", "cursor"):
        return function.__self__, text_of(function.__self__.query, None)
    if event == "call" and (name := QUERIES.get((frame.f_globals["__name__"].partition(".")[0], frame.f_code.co_name))):
        return frame.f_locals["self"], text_of(frame.f_locals[name], frame.f_locals["self"])
    return None, ""


def _connection_of(owner: Any) -> Any:
    return next((getattr(owner, name) for name in ("_c", "driver_connection", "connection") if hasattr(owner, name)), owner)


def _is_in_transaction(connection: Any) -> bool:
    if is_a(connection, "asyncpg", "Connection"):
        return bool(connection.is_in_transaction())
    return bool(connection.info.transaction_status if hasattr(connection, "info") else connection._in_transaction)
