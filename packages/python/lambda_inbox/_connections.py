"""The connections of a user of exactly_once, as far as we can reach them.

The exception of a stop can land anywhere in a driver, and leave its book-keeping wrong. Django and SQLAlchemy always connect again, so
we close their connections after each stop. Other code may have only one connection, so we close that only if it has become useless.
"""

from __future__ import annotations

import sys
from contextlib import suppress
from typing import Any

from ._driver import PSYCOPG_ACTIVE, is_a, shut_socket


class Connections:
    def __init__(self) -> None:
        # The driver's connections that `claim` and `query` have shown last, by those names.
        self._drivers: dict[str, Any] = {}
        self._engine: Any = None
        self._interrupted: Any = None

    def note(self, name: str, value: Any) -> None:
        """`value` may be a connection or a cursor, one of their methods, or anything else."""
        with suppress(Exception):
            value = getattr(value, "__self__", value)
            if is_a(value, "sqlalchemy", "Connection"):
                self._engine, value = value.engine, value.connection.driver_connection
            if is_a(value := getattr(value, "connection", value), "psycopg2", "connection") or _has_state(value):
                self._drivers[name] = value

    @property
    def has_psycopg2(self) -> bool:
        return any(is_a(it, "psycopg2", "connection") for it in self._drivers.values())

    def interrupt(self) -> None:
        """Ends a `query` of psycopg2 from another thread, because no signal does."""
        with suppress(Exception):
            self._interrupted = next(it for it in map(self._drivers.get, ("query", "claim")) if is_a(it, "psycopg2", "connection"))
            shut_socket(self._interrupted)

    async def close_after_stop(self) -> None:
        """Closes what will be replaced, and what can run no further query."""
        for it in self._drivers.values():
            if is_a(it, "psycopg", "BaseConnection") and it.pgconn.transaction_status == PSYCOPG_ACTIVE:
                _close(it)
        if self._interrupted:
            self._interrupted.close()
            self._interrupted = None
        if self._engine:
            with suppress(Exception):
                self._engine.dispose()
        if "django.db.backends.postgresql.base" in sys.modules:
            from ._clients.django import discard_all

            with suppress(Exception):
                await discard_all()

    def close_miscounted(self) -> None:
        """Closes what still counts a transaction as open, although no handler runs. It could answer a query, but never commit."""
        for it in self._drivers.values():
            if _has_state(it) and any(getattr(it, name, None) for name in ("_num_transactions", "_pipeline", "_top_xact")):
                _close(it)


def _has_state(value: Any) -> bool:
    """Whether it is a connection that keeps its own count of transactions."""
    # A pool of asyncpg hands out proxies, and resets their connections itself.
    return is_a(value, "psycopg", "BaseConnection") or is_a(value, "asyncpg", "Connection")


def _close(connection: Any) -> None:
    with suppress(Exception):
        if is_a(connection, "asyncpg", "Connection"):
            connection.terminate()
        # If another thread or task uses the connection, closing it could crash the process.
        elif not connection.lock.locked():
            connection.pgconn.finish()
