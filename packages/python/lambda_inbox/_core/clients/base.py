"""What the inbox needs of a database client. The methods are coroutines, which never really wait if the client is synchronous."""

from __future__ import annotations

import inspect
import os
from collections.abc import Awaitable, Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from typing import Any

from ..ground.driver import PSYCOPG_ACTIVE, _below_session, _execute, _first, _value, is_a
from ..ground.errors import BoundaryViolation, Unusable

# A plain driver may return only the number of rows of a query's last statement. So the transaction keeps its own id.
KEPT_ID = "current_setting('inbox.transaction', true)"

PSYCOPG2_IDLE = 0

# The time for the server to cancel the query of a connection that we close, in seconds.
CLOSE = 0.2


class Link:
    """One connection, from the moment that we take it until `release` or `discard`."""

    # What the handler gets.
    tx: Any = None
    can_discard = True
    # Whether a query ends on the server if we stop its handler and discard the connection.
    cancels_queries = True
    # Why we have refused a call of the handler. It may have caught that error.
    violation: BoundaryViolation | None = None

    async def query(self, sql: str) -> Any:
        """The first value of a query that commits by itself."""
        raise NotImplementedError

    async def begin(self, claim: str) -> str | None:
        """Begins a transaction with this call of claim_message. Returns SQL for the transaction's id, or None for a duplicate."""
        await self.start()
        id = await self.run(f"SELECT coalesce({claim}, '')")
        if not isinstance(id, str):
            raise Unusable("the adapter's `query` must return the query's result")
        return f"'{int(id)}'" if id else None

    async def start(self) -> None:
        raise NotImplementedError

    async def run(self, sql: str) -> Any:
        """The first value of a query in the transaction."""
        raise NotImplementedError

    async def flush(self) -> None:
        """Writes what the client has kept back. Raises if the client knows that the transaction cannot commit."""

    async def commit(self) -> None:
        raise NotImplementedError

    async def release(self) -> None:
        """Rolls back what is open, and gives the connection back."""
        raise NotImplementedError

    async def discard(self) -> None:
        """Closes the connection, whatever its state."""
        raise NotImplementedError

    def driver(self) -> Any:
        """The driver's own connection, if we must watch it."""

    def handles(self) -> list[Any]:
        """The objects through which a task can use the transaction."""
        return [self.tx]

    def guarded(self) -> AbstractContextManager[None]:
        """Keeps the handler from ending the transaction. If it does so by SQL, its further writes must not commit without the key."""
        return nullcontext()

    def refuse_if_ended(self) -> None:
        """psycopg2 and asyncpg do not notice a ROLLBACK that is sent as text, and then commit each query by itself."""
        driver = self.driver()
        if is_a(driver, "psycopg2", "connection") and driver.get_transaction_status() == PSYCOPG2_IDLE:
            self.refuse()
        if is_a(driver, "asyncpg", "Connection") and not driver.is_closed() and not driver.is_in_transaction():
            self.refuse()

    def refuse(self, *_: Any, **__: Any) -> Any:
        self.violation = BoundaryViolation.ended()
        raise self.violation


class PlainLink(Link):
    """A driver that takes several statements in one query. BEGIN goes with the claim, and COMMIT with the next claim."""

    # SQL that does between two messages what the pool would do. None if only the pool can do it, so that it must get the connection.
    reset_sql: str | None = ""

    async def script(self, sql: str) -> bool:
        """Whether the last statement has returned a row."""
        raise NotImplementedError

    def begin_sql(self) -> str:
        return "BEGIN"

    def set_open(self, is_open: bool) -> None:
        """Tells the driver whether a transaction is open, so that its own transactions become savepoints."""
        raise NotImplementedError

    async def begin(self, claim: str, before: str = "") -> str | None:
        self.set_open(False)
        kept = f"SELECT 1 WHERE set_config('inbox.transaction', coalesce({claim}, ''), true) <> ''"
        is_new = await self.script(f"{before}{self.begin_sql()}; {kept}")
        self.set_open(True)
        return KEPT_ID if is_new else None

    async def start(self) -> None:
        await self.script(self.begin_sql())

    async def commit(self, before: str = "") -> None:
        self.set_open(False)
        await self.script(f"{before}COMMIT")


class Client:
    # None until we know.
    is_async: bool | None = None
    # How many connections its pool may have, if we know.
    size: int | None = None

    def loop(self) -> Any:
        """The event loop to which the client is tied, if any."""

    def find_mode(self) -> bool:
        """Whether it is asynchronous."""
        return bool(self.is_async)

    async def open(self) -> Link:
        raise NotImplementedError

    def runner(self, tx: Any) -> Callable[[str], Awaitable[Any]]:
        """Runs SQL in a transaction of the user's, and returns its first value."""
        if is_a(tx, "django", "ConnectionProxy", "BaseDatabaseWrapper"):
            return lambda sql: query_django(tx, sql)
        if is_a(tx, "asyncpg", "Connection", "PoolConnectionProxy"):
            return lambda sql: tx.fetchval(sql)
        if is_a(tx, "asyncpg", "Pool") or not hasattr(tx, "execute"):
            raise TypeError("publish takes the handler's `tx` first, or another connection or session with an open transaction")

        async def run(sql: str) -> Any:
            return await _first(await _execute(await _below_session(tx), sql))

        return run


def is_asynchronous(value: Any) -> bool:
    """For a connection, a session or a pool, or what will give one."""
    names = (f"{kind.__module__}.{kind.__name__}" for kind in type(value).__mro__)
    return inspect.isawaitable(value) or any(name.startswith("asyncpg.") or ".Async" in name for name in names)


async def cancel_query(connection: Any) -> None:
    """Call it before an asynchronous connection of psycopg is closed. Its query would keep its locks, and the task that waits for the
    answer would use the closed connection, which can crash the process."""
    if not is_a(connection, "psycopg", "AsyncConnection") or connection.pgconn.transaction_status != PSYCOPG_ACTIVE:
        return
    import asyncio
    import socket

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


async def query_django(connection: Any, sql: str) -> Any:
    with connection.cursor() as cursor:
        cursor.execute(sql)
        return await _first(cursor) if cursor.description else None


@contextmanager
def replaced(owner: Any, **methods: Any) -> Iterator[None]:
    """Replaces methods of one object for a while."""
    try:
        vars(owner).update(methods)
        yield
    finally:
        for name in methods:
            vars(owner).pop(name, None)


async def enter(manager: Any) -> Any:
    return await manager.__aenter__() if hasattr(manager, "__aenter__") else manager.__enter__()


async def leave(manager: Any, rolls_back: bool = False) -> None:
    error = RuntimeError("the inbox rolls this transaction back") if rolls_back else None
    await _value((getattr(manager, "__aexit__", None) or manager.__exit__)(error and type(error), error, None))
