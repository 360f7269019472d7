"""asyncpg."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import cache
from typing import Any

from ..ground.driver import _value
from ..ground.errors import BoundaryViolation
from .base import CLOSE, Client, Link, PlainLink


class AsyncpgPool(Client):
    is_async = True

    def __init__(self, pool: Any):
        self._pool, self.size = pool, pool.get_max_size()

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


def _reset_sql(pool: Any, connection: Any) -> str | None:
    """A pool resets each connection that it gets back. We can send only the usual reset ourselves, and no function of the user's."""
    is_usual = not pool._setup and not getattr(pool, "_reset", None) and connection.reset.__module__ == "asyncpg.connection"
    return f"BEGIN; {connection.get_reset_query()}; COMMIT; " if is_usual and hasattr(connection, "get_reset_query") else None


class AsyncpgLink(PlainLink):
    def __init__(self, connection: Any, give_back: Callable[[Any, bool], Any]):
        # A pool wraps its connections.
        self.tx, self._connection, self._give_back = connection, getattr(connection, "_con", connection), give_back

    async def query(self, sql: str) -> Any:
        return await self._connection.fetchval(sql)

    run = query

    async def script(self, sql: str) -> bool:
        return bool(await self._connection.execute(sql) == "SELECT 1")

    def set_open(self, is_open: bool) -> None:
        # asyncpg has no public way to adopt a transaction, and its own BEGIN would cost a round trip.
        self._connection._top_xact = self._connection.transaction() if is_open else None

    def handles(self) -> list[Any]:
        return [self.tx, self._connection]

    @contextmanager
    def guarded(self) -> Iterator[None]:
        # Its methods cannot be replaced, because it has slots.
        kind: Any = type(self._connection)
        self._connection.__class__ = _fenced(kind)
        try:
            yield
        finally:
            self._connection.__class__ = kind

    async def release(self) -> None:
        self.set_open(False)
        if self._connection.is_in_transaction() or self._connection.is_closed():
            await self._connection.execute("ROLLBACK")
        await _value(self._give_back(self.tx, True))

    async def discard(self) -> None:
        try:
            # Unlike terminate(), this cancels a query that still runs. That query would keep its locks.
            with suppress(Exception):
                await self._connection.close(timeout=CLOSE)
        finally:
            self._connection.terminate()
        await _value(self._give_back(self.tx, False))


@cache
def _fenced(kind: Any) -> type:
    """A class of connections that run no query outside of a transaction."""

    def check_open(connection: Any) -> None:
        kind._check_open(connection)
        if not connection.is_in_transaction():
            raise BoundaryViolation.ended()

    return type(kind.__name__, (kind,), {"__slots__": (), "__module__": kind.__module__, "_check_open": check_open})
