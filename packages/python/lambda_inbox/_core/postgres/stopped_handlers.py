"""The connections of a user of exactly_once, as far as we can reach them.

The exception of a stop can land anywhere in a driver, and leave its book-keeping wrong. A pool of SQLAlchemy always connects again, so
we empty it after each stop. Other code may keep a connection or a cursor, so we close a connection only if it has become useless.
"""

from __future__ import annotations

import sys
from contextlib import suppress
from typing import Any

from ..ground.driver import PSYCOPG_ACTIVE, close_now, is_a


class Connections:
    def __init__(self) -> None:
        # The driver's connections that `claim` and `query` have shown last, by those names.
        self._drivers: dict[str, Any] = {}
        self._engine: Any = None

    def note(self, name: str, value: Any) -> None:
        """`value` may be a connection or a cursor, one of their methods, or anything else."""
        with suppress(Exception):
            value = getattr(value, "__self__", value)
            if is_a(value, "sqlalchemy", "Connection"):
                self._engine, value = value.engine, value.connection.driver_connection
            if _has_state(value := getattr(value, "connection", value)):
                self._drivers[name] = value

    def of_query(self) -> Any:
        return self._drivers.get("query")

    async def close_after_stop(self) -> None:
        """Closes what will be replaced, and what can run no further query."""
        for it in self._drivers.values():
            if is_a(it, "psycopg", "BaseConnection") and it.pgconn.transaction_status == PSYCOPG_ACTIVE:
                close_now(it)
        if self._engine:
            with suppress(Exception):
                self._engine.dispose()
        if "django.db.backends.postgresql.base" in sys.modules:
            from ..clients.django import discard_unfinished

            with suppress(Exception):
                await discard_unfinished()

    def close_miscounted(self) -> None:
        """Closes what still counts a transaction as open, although no handler runs. It could answer a query, but never commit."""
        for it in self._drivers.values():
            if _has_state(it) and any(getattr(it, name, None) for name in ("_num_transactions", "_pipeline", "_top_xact")):
                close_now(it)


def _has_state(value: Any) -> bool:
    """Whether it is a connection that keeps its own count of transactions."""
    # A pool of asyncpg hands out proxies, and resets their connections itself.
    return is_a(value, "psycopg", "BaseConnection") or is_a(value, "asyncpg", "Connection")
