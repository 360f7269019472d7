"""psycopg 3, with or without asyncio."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any

from psycopg import pq, rows

from ..ground.deadline import postponed
from ..ground.driver import _first, _value, is_a
from ..ground.errors import Unusable
from .base import Client, Link, PlainLink, cancel_query, replaced


class PsycopgPool(Client):
    def __init__(self, pool: Any):
        self._pool, self.is_async = pool, is_a(pool, "psycopg_pool", "AsyncConnectionPool")
        self.size = pool.max_size

    def loop(self) -> Any:
        loop = self._workers_loop()
        return loop if loop and not loop.is_closed() else None

    async def open(self) -> Link:
        # A pool for asyncio can be opened only within the loop.
        if self._pool.closed:
            await _value(self._pool.open())
        if (loop := self._workers_loop()) and loop is not asyncio.get_running_loop():
            raise Unusable(
                "the pool was opened on another event loop, so it cannot replace a connection: make it with open=False, and let the "
                "inbox open it"
            )
        link = PsycopgLink(await _value(self._take()), lambda it, _: self._pool.putconn(it))
        link.reset_sql = None if self._pool._reset else ""
        return await link.prepared()

    def _take(self) -> Any:
        if self.is_async:
            return self._pool.getconn()
        # If a stop landed in the pool's book-keeping, the pool would lack a connection for ever.
        with postponed() as seconds:
            return self._pool.getconn(seconds and min(seconds, self._pool.timeout))

    def _workers_loop(self) -> Any:
        """An open pool for asyncio connects in tasks of its own."""
        return self._pool._workers[0].get_loop() if self.is_async and self._pool._workers else None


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
        try:
            await cancel_query(self.tx)
        finally:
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
