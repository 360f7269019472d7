"""asyncpg."""

from __future__ import annotations

import os
from contextlib import suppress
from functools import cache
from typing import Any

from asyncpg.connection import _ConnectionProxy

from ..ground.driver import _value, unwrapped
from ..ground.errors import BoundaryViolation
from ..ground.sql import _schema
from .base import CLAIMED_ID, CLOSE, Client, GiveBack, Link, PlainLink
from .lent import Lent, LentConnection
from .loan import Loan
from .standby import on_asyncpg


class AsyncpgPool(Client):
    is_async = True

    def __init__(self, pool: Any):
        self._pool, self.shared, self.size = pool, pool, pool.get_max_size()

    def loop(self) -> Any:
        return self._pool._loop

    async def open(self) -> Link:
        pool = self._pool
        try:
            # A pool that was made outside of a loop has not connected yet.
            await pool
        except BaseException:
            # Otherwise one outage would close it for the life of the process.
            pool._initialized = pool._closed = False
            pool._holders.clear()
            raise
        link = AsyncpgLink(await pool.acquire(), lambda it, _: pool.release(it))
        link.reset_sql = _reset_sql(pool, link._connection)
        return link

    async def close_idle(self) -> None:
        for holder in self._pool._holders:
            if holder._con and not holder._in_use:
                holder.terminate()


def _reset_sql(pool: Any, connection: Any) -> str | None:
    """A pool resets each connection that it gets back. We can send only the usual reset ourselves, and no function of the user's."""
    is_usual = not pool._setup and not getattr(pool, "_reset", None) and connection.reset.__module__ == "asyncpg.connection"
    return f"BEGIN; {connection.get_reset_query()}; COMMIT; " if is_usual and hasattr(connection, "get_reset_query") else None


class _Lent(Lent, _ConnectionProxy):  # type: ignore[misc]
    """By the second class, asyncpg takes it for a connection."""


class _LentConnection(LentConnection, _ConnectionProxy):  # type: ignore[misc]
    """Only for a connection without a pool. A pool resets the session between messages, so their `tx` must not be equal."""


class AsyncpgLink(PlainLink):
    def __init__(self, connection: Any, give_back: GiveBack):
        super().__init__(connection, give_back)
        # A pool wraps its connections.
        self._connection = unwrapped(getattr(connection, "_con", connection))

    def is_idle(self) -> bool:
        return not self._connection.is_closed() and not self._connection.is_in_transaction()

    async def run(self, sql: str) -> Any:
        with on_asyncpg(self._connection):
            # Before version 0.29, asyncpg would close the last unnamed statement only after it has prepared this one.
            await self._connection._cleanup_stmts()
            # Behind a pooler, a name could lead to another client's statement.
            return await (await self._connection.prepare(sql, name="")).fetchval()

    async def script(self, sql: str) -> Any:
        with on_asyncpg(self._connection):
            return await self._connection.execute(sql)

    async def begin(self, claim: str, level: str | None, before: str = "") -> str | None:
        """We never learn the transaction's id, so a lock on a random number shows `once` that the transaction is open. The number is
        higher than any real id."""
        self.run_id = 2**62 + int.from_bytes(os.urandom(7), "big")
        return await super().begin(f"CASE WHEN pg_try_advisory_xact_lock({self.run_id}) THEN {claim} END", level, before)

    async def _send_claim(self, before: str, claim: str) -> str | None:
        """asyncpg returns no rows for several statements, so the proof recognizes the transaction by the claim's setting. After a
        handler's RESET ALL, it goes by the claim's lock on the table, which is slower to read."""
        if await self.script(f"{before}SELECT 1 WHERE {claim} IS NOT NULL") != "SELECT 1":
            return None
        lock = f"pid = pg_backend_pid() AND relation = CAST('{_schema()}.inbox' AS regclass) AND mode = 'RowExclusiveLock'"
        return f"coalesce({CLAIMED_ID}, (SELECT CAST(pg_current_xact_id_if_assigned() AS text) FROM pg_locks WHERE {lock}))"

    def fence(self, loan: Loan) -> Any:
        connection = self._connection
        # Its own transactions must become savepoints, and asyncpg has no public way to adopt ours.
        connection._top_xact = connection.transaction()
        # Its methods cannot be replaced, because it has slots.
        loan.fences.callback(setattr, connection, "__class__", connection.__class__)
        connection.__class__ = _fenced(connection.__class__)
        return (_Lent if isinstance(self._given, _ConnectionProxy) else _LentConnection)(self._given, loan)

    def restore(self) -> None:
        self._connection._top_xact = None

    async def clear_statements(self) -> bool:
        # SQLAlchemy has its own cache, and no public method to clear it.
        if self.orm or self._connection.is_closed():
            return False
        await self._connection.reload_schema_state()
        return True

    async def discard(self) -> None:
        try:
            # Unlike terminate(), this cancels a query that still runs. That query would keep its locks.
            with suppress(Exception):
                await self._connection.close(timeout=CLOSE)
        finally:
            self._connection.terminate()
        await _value(self._give_back(self._given, False))


@cache
def _fenced(kind: Any) -> type:
    """A class of connections that run no query outside of a transaction."""

    def check_open(connection: Any) -> None:
        kind._check_open(connection)
        if not connection.is_in_transaction():
            raise BoundaryViolation.ended()

    return type(kind.__name__, (kind,), {"__slots__": (), "__module__": kind.__module__, "_check_open": check_open})
