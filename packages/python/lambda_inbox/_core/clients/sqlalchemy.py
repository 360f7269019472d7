"""SQLAlchemy 2, with or without asyncio. The handler gets a session."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Any

from sqlalchemy import event

from ..ground.deadline import Stopped
from ..ground.driver import _value, is_a
from ..ground.errors import BoundaryViolation, Unusable
from .base import Client, Link, cancel_query, enter, leave, replaced


class SqlAlchemy(Client):
    def __init__(self, db: Any):
        is_maker = is_a(db, "sqlalchemy", "sessionmaker", "async_sessionmaker")
        self._engine = db.kw.get("bind") if is_maker else db
        if not is_a(self._engine, "sqlalchemy", "Engine", "AsyncEngine"):
            raise Unusable("the sessionmaker must be bound to an engine: write sessionmaker(engine)")
        if self._engine.dialect.name != "postgresql":
            raise Unusable(f"the inbox needs Postgres, and this engine is for {self._engine.dialect.name}")
        self.is_async = is_a(self._engine, "sqlalchemy", "AsyncEngine")
        self._new_session = db if is_maker else _session_class(self.is_async)

    async def open(self) -> Link:
        with _pool_kept_whole(self._engine):
            return SqlAlchemyLink(await _value(self._engine.connect()), self._new_session)


class SqlAlchemyLink(Link):
    """The session is bound to a connection that we close, so it cannot be used after its handler."""

    def __init__(self, connection: Any, new_session: Any):
        self._connection, self._new_session = connection, new_session
        self._sync_connection = getattr(connection, "sync_connection", connection)
        self._transaction: Any = None

    async def query(self, sql: str) -> Any:
        # The pool restores the level.
        await _value(self._connection.execution_options(isolation_level="AUTOCOMMIT"))
        return (await self._execute(self._connection, sql)).scalar()

    async def start(self) -> None:
        self.tx = self._new_session(bind=self._connection)
        event.listen(self._session(), "after_begin", self._refuse_another)
        # Within this block SQLAlchemy lets no other transaction begin.
        self._transaction = self.tx.begin()
        await enter(self._transaction)

    async def run(self, sql: str) -> Any:
        # The session's own `get_bind` might choose another. From now on it takes this one for all that is bound to our engine.
        connection = await _value(self.tx.connection(bind_arguments={"bind": self._sync_connection}))
        return (await self._execute(connection, sql)).scalar()

    async def flush(self) -> None:
        if not self._transaction.is_active:
            raise BoundaryViolation.swallowed() if self.tx.in_transaction() else BoundaryViolation.ended()
        await _value(self.tx.flush())

    async def commit(self) -> None:
        await leave(self._transaction)

    async def release(self) -> None:
        if self.tx is not None:
            await _value(self.tx.close())
        with _pool_kept_whole(self._connection.engine):
            await _value(self._connection.close())

    async def discard(self) -> None:
        try:
            await cancel_query(self.driver())
        finally:
            await _value(self._connection.invalidate())
            await _value(self._connection.close())

    def driver(self) -> Any:
        return None if self._sync_connection.invalidated else self._sync_connection.connection.driver_connection

    def handles(self) -> list[Any]:
        return [self.tx, self._sync_connection]

    def guarded(self) -> AbstractContextManager[None]:
        session = self._session()

        def connection(bind_arguments: Any = None, execution_options: Any = None) -> Any:
            # A session ignores the options after its first query, and that was the claim.
            return type(session).connection(session, bind_arguments).execution_options(**execution_options or {})

        def begin(nested: bool = False) -> Any:
            return type(session).begin(session, nested=True) if nested else self.refuse()

        # The listener ends with this Connection, which we use for one transaction.
        event.listen(self._sync_connection, "before_cursor_execute", lambda *_: self.refuse_if_ended())
        return replaced(session, commit=self.refuse, rollback=self.refuse, begin=begin, connection=connection)

    def _session(self) -> Any:
        return getattr(self.tx, "sync_session", self.tx)

    def _refuse_another(self, _session: Any, _transaction: Any, connection: Any) -> None:
        """The session would commit its connections one after the other, and the key could commit without the other's writes."""
        if connection is not self._sync_connection:
            self.violation = BoundaryViolation(
                "the session has taken a second connection, which cannot commit together with the message's key: let `binds` and "
                "`get_bind` choose only the inbox's engine, and read from another engine in a session of its own"
            )
            raise self.violation

    async def _execute(self, connection: Any, sql: str) -> Any:
        return await _value(connection.exec_driver_sql(sql, execution_options={"no_parameters": True}))


@contextmanager
def _pool_kept_whole(engine: Any) -> Iterator[None]:
    try:
        yield
    except Stopped:
        # The signal may have landed in the pool's book-keeping, which would then lack a connection for ever.
        engine.dispose()
        raise


def _session_class(is_async: bool) -> Any:
    if is_async:
        from sqlalchemy.ext.asyncio import AsyncSession

        return AsyncSession
    from sqlalchemy.orm import Session

    return Session
