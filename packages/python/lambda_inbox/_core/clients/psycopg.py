"""psycopg 3, with or without asyncio."""

from __future__ import annotations

import asyncio
import os
import socket
from contextlib import suppress
from functools import partial
from inspect import getgeneratorlocals, isgenerator
from typing import Any

from psycopg import pq, rows

from ..ground.deadline import postponed
from ..ground.driver import PSYCOPG_ACTIVE, _first, _value, close_now, is_a, shut_socket, unwrapped
from ..ground.errors import Unusable
from ..ground.statement import text_of
from .base import CLOSE, TRIES_MAX, Client, GiveBack, Link, PlainLink, replaced
from .call_writes import note_query
from .lent import LentConnection
from .loan import Loan
from .standby import on_psycopg


class PsycopgPool(Client):
    def __init__(self, pool: Any):
        self._pool, self.is_async = pool, is_a(pool, "psycopg_pool", "AsyncConnectionPool")
        self.size, self.shared = pool.max_size, pool
        # Each of the pool's workers may be opening a connection, which draining the pool does not close. A mock lacks the attribute.
        self.tries = Client.tries + getattr(pool, "num_workers", 3) if hasattr(pool, "drain") else TRIES_MAX

    def loop(self) -> Any:
        loop = self._workers_loop()
        return loop if loop and not loop.is_closed() else None

    async def open(self) -> Link:
        # A pool for asyncio can be opened only within the loop.
        if self._pool.closed:
            await _value(self._pool.open())
        if (loop := self._workers_loop()) and loop is not asyncio.get_running_loop():
            raise Unusable(
                "the pool was opened on another event loop, so it cannot replace a connection: create it with open=False, and let the "
                "inbox open it"
            )
        link = PsycopgLink(await _value(self._take()), lambda it, _: self._pool.putconn(it))
        link.reset_sql = None if self._pool._reset else ""
        return link

    async def close_idle(self) -> None:
        with postponed():
            if hasattr(self._pool, "drain"):
                await _value(self._pool.drain())
            else:
                for it in list(self._pool._pool):
                    close_now(it)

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
    def __init__(self, connection: Any, give_back: GiveBack):
        super().__init__(connection, give_back)
        self.had_autocommit, self._is_async = connection.autocommit, is_a(connection, "psycopg", "AsyncConnection")
        self.level = connection.isolation_level and connection.isolation_level.name.replace("_", " ")
        self.is_read_only = connection.read_only is True

    def is_idle(self) -> bool:
        return bool(self._connection.pgconn.transaction_status == pq.TransactionStatus.IDLE)

    def is_busy(self) -> bool:
        return bool(self._connection.lock.locked() or self._connection._num_transactions or getattr(self._connection, "_pipeline", None))

    async def run(self, sql: str) -> Any:
        return await _first(await self._execute(sql))

    async def script(self, sql: str) -> None:
        await self._execute(sql)

    async def _send_rollback(self) -> None:
        # A thread's last query may not have been sent yet, and this waits for the lock.
        await _value(self._connection.rollback())

    def fence(self, loan: Loan) -> Any:
        connection, kind, new_cursor = self._connection, type(self._connection), self._connection.cursor

        def wait(gen: Any, *arguments: Any, **options: Any) -> Any:
            """Each query passes here, while it has the connection's lock. `gen` will send it, whatever the class of its cursor."""
            loan.current().check()
            given = getgeneratorlocals(gen) if isgenerator(gen) else {}
            # A COPY calls its query `statement`.
            if (query := given.get("query", given.get("statement"))) is not None:
                # The cursor may have adapters of its own for the literals in composed SQL.
                sql = text_of(query, given.get("self", connection))
                loan.current().session_use.see(sql)
                note_query(loan.driver, sql)
            return kind.wait(connection, gen, *arguments, **options)

        def cursor(*arguments: Any, **options: Any) -> Any:
            made = new_cursor(*arguments, **options)
            unwrapped(made)._conn = lent
            return made

        commit, rollback = map(loan.for_hooks_only, (connection.commit, connection.rollback))
        lent = LentConnection(self._given, loan, wait=wait, commit=commit, rollback=rollback)
        # What they make must refer to the loan too.
        vars(lent).update(execute=partial(kind.execute, lent), transaction=partial(kind.transaction, lent))
        loan.fences.enter_context(replaced(connection, wait=wait, cursor=cursor))
        connection._autocommit = False
        return lent

    def restore(self) -> None:
        self._connection._autocommit = self.had_autocommit

    async def discard(self) -> None:
        try:
            await cancel_query(self._connection)
        finally:
            # close() may only return it to its pool.
            self._connection.pgconn.finish()
            await _value(self._give_back(self._given, False))

    async def _execute(self, sql: str) -> Any:
        # Otherwise psycopg would send a BEGIN of its own. The public setter refuses within a transaction.
        self._connection._autocommit = self.is_idle()
        with on_psycopg(self._connection, self._is_async):
            cursor = await _value(self._connection.cursor(row_factory=rows.tuple_row).execute(sql, prepare=False))
        while cursor.nextset():
            pass
        return cursor


async def cancel_query(connection: Any) -> None:
    """Call it before a connection is closed. A handler's query would keep its locks, and the thread or task that waits for the answer
    would use the closed connection, which can crash the process."""
    if connection.pgconn.transaction_status != PSYCOPG_ACTIVE or not connection.lock.locked():
        return
    if not is_a(connection, "psycopg", "AsyncConnection"):
        with suppress(Exception):
            connection.cancel_safe(timeout=CLOSE) if hasattr(connection, "cancel_safe") else connection.cancel()
        shut_socket(connection)
        if connection.lock.acquire(timeout=CLOSE):
            connection.lock.release()
        return

    async def wait_for_turn() -> None:
        async with connection.lock:
            with suppress(OSError):
                own.shutdown(socket.SHUT_RDWR)

    with socket.socket(fileno=os.dup(connection.fileno())) as own:
        # It queues before the handler's next query, which must fail.
        turn = asyncio.ensure_future(wait_for_turn())
        with suppress(Exception):
            cancel = connection.cancel_safe() if hasattr(connection, "cancel_safe") else asyncio.to_thread(connection.cancel)
            await asyncio.wait_for(cancel, CLOSE)
        # This wakes the task also if the server does not answer.
        with suppress(OSError):
            own.shutdown(socket.SHUT_RDWR)
        await asyncio.wait([turn], timeout=CLOSE)
