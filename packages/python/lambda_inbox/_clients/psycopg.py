"""psycopg 3, with or without asyncio."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any

from psycopg import pq, rows

from .._driver import _first, _value, is_a
from .base import Client, Link, PlainLink, replaced


class PsycopgPool(Client):
    def __init__(self, pool: Any):
        self._pool, self.is_async = pool, is_a(pool, "psycopg_pool", "AsyncConnectionPool")
        self.size = pool.max_size

    async def open(self) -> Link:
        # A pool for asyncio can be opened only within the loop.
        if self._pool.closed:
            await _value(self._pool.open())
        return await PsycopgLink(await _value(self._pool.getconn()), lambda it, _: self._pool.putconn(it)).prepared()


class PsycopgLink(PlainLink):
    def __init__(self, connection: Any, give_back: Callable[[Any, bool], Any]):
        self.tx, self._give_back, self._had_autocommit = connection, give_back, connection.autocommit

    async def prepared(self) -> Link:
        try:
            # The user's function may have run SET after connecting.
            if self.tx.pgconn.transaction_status == pq.TransactionStatus.INTRANS:
                await _value(self.tx.commit())
            if not self.tx.closed:
                await self._set_autocommit(True)
        except BaseException:
            await self.discard()
            raise
        return self

    async def query(self, sql: str) -> Any:
        return await _first(await self._execute(sql))

    run = query

    async def script(self, sql: str) -> bool:
        cursor = await self._execute(sql)
        while cursor.nextset():
            pass
        return bool(cursor.rowcount > 0)

    def begin_sql(self) -> str:
        level = self.tx.isolation_level
        return f"BEGIN ISOLATION LEVEL {level.name.replace('_', ' ')}" if level else "BEGIN"

    def set_open(self, is_open: bool) -> None:
        # If the handler sends ROLLBACK, its further writes must not commit. The public setter refuses within a transaction.
        self.tx._autocommit = not is_open

    def guarded(self) -> AbstractContextManager[None]:
        return replaced(self.tx, commit=self.refuse, rollback=self.refuse)

    async def release(self) -> None:
        await _value(self.tx.rollback())
        await self._set_autocommit(self._had_autocommit)
        await _value(self._give_back(self.tx, True))

    async def discard(self) -> None:
        # close() may only return it to its pool.
        self.tx.pgconn.finish()
        await _value(self._give_back(self.tx, False))

    async def _set_autocommit(self, value: bool) -> None:
        if inspect.iscoroutinefunction(self.tx.close):
            await self.tx.set_autocommit(value)
        else:
            self.tx.autocommit = value

    async def _execute(self, sql: str) -> Any:
        return await _value(self.tx.cursor(row_factory=rows.tuple_row).execute(sql, prepare=False))
