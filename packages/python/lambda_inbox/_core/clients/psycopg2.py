"""psycopg2. It sends the first BEGIN and the last COMMIT itself: with autocommit it would refuse named cursors and large objects."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import lru_cache, partial
from typing import Any
from weakref import WeakKeyDictionary

from ..ground.deadline import Stopped
from ..ground.driver import _first, _value, shut_socket
from ..ground.errors import Unconfirmed
from ..ground.statement import sql_of_call
from .base import Client, GiveBack, Link, PlainLink
from .call_writes import note_query
from .lent import LentConnection
from .loan import Loan

LEVELS = {1: "READ COMMITTED", 2: "REPEATABLE READ", 3: "SERIALIZABLE", 4: "READ UNCOMMITTED"}

QUERIES = ("execute", "executemany", "callproc", "copy_from", "copy_to", "copy_expert")

# The lock makes a cursor's check and its query atomic. There is one per connection, because a cursor can outlive its message.
_locks: WeakKeyDictionary[Any, threading.RLock] = WeakKeyDictionary()


class Psycopg2Pool(Client):
    is_async = False

    def __init__(self, pool: Any):
        self._pool = self.shared = pool

    async def open(self) -> Link:
        key = object()
        with self._kept_whole(key):
            return Psycopg2Link(self._pool.getconn(key), partial(self._give_back, key))

    async def close_idle(self) -> None:
        while self._pool._pool:
            self._pool._pool.pop().close()

    def _give_back(self, key: object, connection: Any, is_usable: bool) -> None:
        with self._kept_whole(key):
            self._pool.putconn(connection, key, close=not is_usable)

    @contextmanager
    def _kept_whole(self, key: object) -> Iterator[None]:
        """If a stop landed in the pool's book-keeping, the pool would lack a connection for ever, or stay locked."""
        try:
            yield
        except Stopped:
            self._pool._used.pop(key, None)
            if hasattr(self._pool, "_lock") and self._pool._lock.locked():
                self._pool._lock = threading.Lock()
            raise


class Psycopg2Link(PlainLink):
    def __init__(self, connection: Any, give_back: GiveBack):
        super().__init__(connection, give_back)
        self.had_autocommit, self.level = connection.autocommit, LEVELS.get(connection.isolation_level)
        self.is_read_only = connection.readonly is True
        self._lock = _locks.setdefault(self._connection, threading.RLock())

    def is_idle(self) -> bool:
        return not self._connection.get_transaction_status()

    def is_busy(self) -> bool:
        if is_free := self._lock.acquire(blocking=False):
            self._lock.release()
        return not is_free

    async def query(self, sql: str) -> Any:
        # If the connection has a level, psycopg2 sends a SET when autocommit ends, and that pins a session of RDS Proxy.
        if self.is_idle() and not self.level:
            self._connection.autocommit = True
        return await super().query(sql)

    async def run(self, sql: str) -> Any:
        return await _first(self._execute(sql))

    async def script(self, sql: str) -> None:
        self._execute(sql)

    def opening(self, level: str | None) -> str:
        if not self.is_idle():
            return super().opening(level)
        self._connection.autocommit = False
        return f"COMMIT; {self.begin_sql(level)}" if level else ""

    async def commit(self, before: str = "") -> None:
        if before:
            self._execute(before)
        with self._confirmed():
            self._connection.commit()

    async def _send_rollback(self) -> None:
        with self._lock:
            self._connection.rollback()

    def fence(self, loan: Loan) -> Any:
        connection = self._connection

        def new_cursor(kind: Any, *arguments: Any) -> Any:
            cursor = _fenced(kind)(*arguments)
            cursor._inbox = self._lock, loan, connection
            return cursor

        def cursor(name: Any = None, cursor_factory: Any = None, *arguments: Any, **options: Any) -> Any:
            if isinstance(cursor_factory, type):
                cursor_factory = partial(new_cursor, cursor_factory)
            options |= zip(("withhold", "scrollable"), arguments)
            return LentConnection.cursor(lent, name, cursor_factory=cursor_factory or usual, **options)

        usual = partial(new_cursor, type(connection.cursor()))
        loan.fences.callback(setattr, connection, "cursor_factory", connection.cursor_factory)
        connection.cursor_factory = usual
        # The original would roll back without a word. set_session raises.
        level = connection.set_session
        commit, rollback = map(loan.for_hooks_only, (connection.commit, connection.rollback))
        lent = LentConnection(self._given, loan, cursor=cursor, commit=commit, rollback=rollback, set_isolation_level=level)
        return lent

    def restore(self) -> None:
        self._connection.autocommit = self.had_autocommit

    async def discard(self) -> None:
        if self.is_busy():
            # close() would wait for the other thread's query.
            with suppress(Exception):
                self._connection.cancel()
            shut_socket(self._connection)
        self._connection.close()
        await _value(self._give_back(self._given, False))

    def _execute(self, sql: str) -> Any:
        with self._confirmed():
            cursor = self._connection.cursor()
            cursor.execute(sql)
            return cursor

    @contextmanager
    def _confirmed(self) -> Iterator[None]:
        """psycopg2 shows only the text of a warning, so this needs a server that speaks English."""
        with self._lock:
            theirs, self._connection.notices = self._connection.notices, []
            try:
                yield
                if any("wait for synchronous replication" in it for it in self._connection.notices):
                    raise Unconfirmed
            finally:
                self._connection.notices = theirs


# A tracer may make a class for each connection.
@lru_cache(32)
def _fenced(kind: Any) -> Any:
    """A class of cursors that run queries only within the transaction of a loan."""

    def checked(name: str) -> Any:
        def query(cursor: Any, *arguments: Any, **options: Any) -> Any:
            # With `join`, `cursor.connection` is a proxy, with which psycopg2 cannot quote composed SQL.
            lock, loan, connection = cursor._inbox
            with lock:
                loan.current().check()
                sql = sql_of_call(connection, name, arguments, options)
                loan.current().session_use.see(sql)
                note_query(loan.driver, sql)
                return getattr(kind, name)(cursor, *arguments, **options)

        return query

    return type(kind.__name__, (kind,), {name: checked(name) for name in QUERIES})
