"""Recognises the user's database client. We import no driver that the user has not imported."""

from __future__ import annotations

import inspect
from typing import Any

from ..ground.driver import _value, close_now, is_a
from ..ground.errors import Unusable
from .base import Client, Link, is_asynchronous
from .drivers import is_connection, link_of
from .refusals import refuse_foreign, refuse_unsafe

CLIENTS = (
    "create_inbox takes a psycopg, psycopg2 or asyncpg pool, a function that connects with one of them, a SQLAlchemy engine or "
    "sessionmaker, Django's `connection`, or an adapter with the methods `transaction` and `query`"
)
BORROWS = (
    "the function passed to create_inbox takes connections from a pool, but the inbox cannot return those that it closes: call "
    "create_inbox with the pool itself"
)


def client_of(db: Any, joins: bool = False) -> Client:
    if is_a(db, "sqlalchemy", "Engine", "AsyncEngine", "sessionmaker", "async_sessionmaker") or (
        joins and is_a(db, "sqlalchemy", "scoped_session")
    ):
        from .sqlalchemy import SqlAlchemy

        return SqlAlchemy(db)
    if is_a(db, "django", "ConnectionProxy", "BaseDatabaseWrapper"):
        from .django import Django

        return Django(db)
    if is_a(db, "psycopg_pool", "BasePool"):
        from .psycopg import PsycopgPool

        return PsycopgPool(db)
    if is_a(db, "asyncpg", "Pool"):
        from .asyncpg import AsyncpgPool

        return AsyncpgPool(db)
    if is_a(db, "psycopg2", "AbstractConnectionPool"):
        from .psycopg2 import Psycopg2Pool

        return Psycopg2Pool(db)
    refuse_foreign(db)
    refuse_unsafe(db)
    if hasattr(db, "transaction") and hasattr(db, "query"):
        from .adapter import Adapted

        return Adapted(db)
    if callable(db):
        return Connecting(db)
    raise Unusable(f"{CLIENTS}; it got a {type(db).__name__}")


class Connecting(Client):
    """A function that connects, or that makes a pool. Only its first result tells whether its driver is asynchronous."""

    def __init__(self, connect: Any):
        self._connect, self._peeked = connect, None
        self._pool: Client | None = None
        self._idle: list[Any] = []
        # Those that are idle or in use.
        self._connections: set[Any] = set()
        self._loop: Any = None
        self.is_async = inspect.iscoroutinefunction(connect) or None

    def find_mode(self) -> bool:
        if self.is_async is None:
            self._peeked = self._connect()
            self.is_async = is_asynchronous(self._peeked)
        return self.is_async

    async def open(self) -> Link:
        if self.is_async:
            import asyncio

            # Connections belong to a loop, and each test may have its own.
            if self._loop is not asyncio.get_running_loop():
                self._loop, self._pool, self._idle, self._connections = asyncio.get_running_loop(), None, [], set()
        if self._pool:
            return await self._pool.open()
        if self._idle:
            return self._link(self._idle.pop())
        if is_connection(made := await self._make()):
            # The user's function may have run SET after connecting.
            if hasattr(made, "commit"):
                await _value(made.commit())
            return self._link(made)
        self._pool = client_of(made)
        self.size, self.tries, self.shared = self._pool.size, self._pool.tries, self._pool.shared
        return await self._pool.open()

    async def close_idle(self) -> None:
        if self._pool:
            await self._pool.close_idle()
        while self._idle:
            close_now(connection := self._idle.pop())
            self._connections.discard(connection)

    async def _make(self) -> Any:
        try:
            made, self._peeked = self._connect() if self._peeked is None else self._peeked, None
        except Exception as error:
            if not is_a(error, "psycopg2", "PoolError"):
                raise
            raise Unusable(f"{BORROWS} ({error})") from error
        if is_asynchronous(made) != self.is_async:
            if inspect.iscoroutine(made):
                made.close()
            raise Unusable.by_mode(not self.is_async)
        made = await _value(made)
        # psycopg's pool marks the connections that it has lent. psycopg2's is only noticed above, when it has none left.
        if is_connection(made) and (pool := getattr(made, "_pool", None)) is not None:
            await _value(pool.putconn(made))
            raise Unusable(BORROWS)
        if is_connection(made) and getattr(made, "closed", False):
            raise Unusable("the function passed to create_inbox returned a closed connection: it must open a new one on each call")
        if any(made is it for it in self._connections):
            raise Unusable(
                "the function passed to create_inbox returned the same connection twice, but each message needs its own: make it connect "
                "anew on each call, or call create_inbox with a pool"
            )
        if is_connection(made):
            self._connections.add(made)
        return made

    def _link(self, connection: Any) -> Link:
        link = link_of(connection, self._keep)
        link.is_unpooled = True
        return link

    def _keep(self, connection: Any, is_usable: bool) -> None:
        if is_usable:
            self._idle.append(connection)
        else:
            self._connections.discard(connection)
