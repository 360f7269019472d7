"""A handler's session of SQLAlchemy. It is bound to a Connection that ends with the loan, so it cannot be used afterwards."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager
from functools import partial
from typing import Any

from sqlalchemy import event, util

from ..ground.driver import _finish, _value
from ..ground.errors import BoundaryViolation
from ..ground.place import place_of_caller
from ..ground.sql import ISOLATION_LEVELS, level_of
from .base import PlainLink, enter, has_one_connection, leave, replaced
from .lent import Lent
from .loan import Commit, Loan

# A listener for one of these must learn how its own transaction has ended, and must not run within the next.
HOOKS = ("after_commit", "after_transaction_end", "after_rollback", "after_soft_rollback")

SECOND_CONNECTION = (
    "the session acquired a second connection, which cannot commit together with the message's key: let `binds` and `get_bind` choose "
    "only the inbox's engine, and read from another engine in a session of its own"
)
NESTED_HOOK = (
    "SQLAlchemy's after_commit listeners are not called for a nested transaction, because its writes can still roll back. They run once, "
    "after the message has committed. If a listener does work for each nested commit, move that work into the handler"
)


class SessionLoan(Loan):
    def __init__(self, is_idle: Callable[[], bool], new_session: Any):
        super().__init__(is_idle)
        self._new_session = new_session

    async def start(self, connection: Any) -> None:
        self.tx = self._new_session(bind=connection)
        self._connection, self._session = getattr(connection, "sync_connection", connection), getattr(self.tx, "sync_session", self.tx)
        event.listen(self._session, "after_begin", self._refuse_another)
        # Within this block SQLAlchemy lets no other transaction begin.
        self.transaction = self.tx.begin()
        await enter(self.transaction)
        # The session's own `get_bind` might choose another. From now on it takes this one for all that is bound to our engine.
        await _value(self.tx.connection(bind_arguments={"bind": self._connection}))
        events = self._session.dispatch
        events.after_commit = _AfterRealCommit(events.after_commit.for_modify(events), self)

    def handles(self) -> list[Any]:
        return [self.tx, self._connection]

    def guarded(self) -> AbstractContextManager[None]:
        session = self._session

        def begin(*arguments: Any, **options: Any) -> Any:
            # A flush of version 1.4 begins a subtransaction.
            is_nested = any((*arguments, *options.values()))
            return type(session).begin(session, *arguments, **options) if is_nested else self.refuse()

        return replaced(session, commit=self.refuse, rollback=self.refuse, begin=begin, connection=self._connection_with)

    async def flush(self) -> None:
        if not self.transaction.is_active:
            raise BoundaryViolation.swallowed() if self.tx.in_transaction() else BoundaryViolation.ended()
        await _value(self.tx.flush())

    async def end(self) -> None:
        if self.tx is not None:
            await _value(self.tx.close())

    def _connection_with(self, bind_arguments: Any = None, execution_options: Any = None, **more: Any) -> Any:
        """A session ignores the options if it has a connection already."""
        connection = type(self._session).connection(self._session, bind_arguments, **more)
        options = dict(execution_options or {})
        if wanted := options.pop("isolation_level", None):
            level = connection.exec_driver_sql("SHOW transaction_isolation").scalar().upper()
            if level_of(wanted) not in ISOLATION_LEVELS[: ISOLATION_LEVELS.index(level) + 1]:
                raise TypeError(f"the handler requires the isolation level {wanted}, but its transaction began with {level}")
        # Version 1.4 sets them on a copy.
        connection._execution_options = connection.execution_options(**options).get_execution_options()
        return connection

    def _refuse_another(self, _session: Any, _transaction: Any, connection: Any) -> None:
        """The session would commit its connections one after the other, and the key could commit without the other's writes."""
        if connection is not self._connection:
            self.fail(BoundaryViolation(SECOND_CONNECTION))


class HeldSessionLoan(SessionLoan):
    """On a connection that we hold. SQLAlchemy's call for COMMIT sends ours, so its flushes come before that and its hooks after it."""

    def __init__(self, link: PlainLink, held: Any, new_session: Any):
        super().__init__(link.is_idle, new_session)
        self._link, self._held, self._is_async = link, held, hasattr(held, "sync_connection")
        self._send: Commit | None = None

    async def start(self, connection: Any) -> None:
        held = self._held.sync_connection if self._is_async else self._held
        # Only we give the connection back to its pool.
        methods: dict[str, Any] = dict.fromkeys(
            ("close", "_close_special", "_close_no_reset", "invalidate"), lambda *_, **__: self.revoke()
        )
        if not self._is_async:
            methods["cursor"] = partial(self._cursor, connection)
        else:
            adapter = Lent(held.connection.dbapi_connection, self, commit=self.refuse, rollback=self.refuse)
            methods.update(dbapi_connection=adapter, connection=adapter)
        pooled = Lent(held.connection, self, commit=self._commit, rollback=self._roll_back, **methods)
        # It gets its listeners afterwards, because those for `engine_connect` have run before BEGIN.
        own = type(held)(held.engine, pooled, _has_events=False, _allow_revalidate=False)
        own.dispatch, own._has_events, own._execution_options = own.dispatch._join(held.dispatch), held._has_events, held._execution_options
        await super().start(type(self._held)(self._held.engine, own) if self._is_async else own)

    async def commit(self, send: Commit) -> None:
        self._send = send
        try:
            await leave(self.transaction)
        finally:
            self._session.bind = self._connection
        await self.end()

    def _cursor(self, connection: Any, *arguments: Any, **options: Any) -> Any:
        """Unlike the driver's connection, the session does not serve later messages."""
        self.check_open()
        return connection.cursor(*arguments, **options)

    def _commit(self) -> None:
        if self.serves_hook():
            self._wait(self._link.commit())
            return
        send, self._send = self._send or self.refuse, None
        has_hooks = _has_hooks(self._session)
        self._wait(send(has_hooks))
        # A hook may open a session of its own on this one's bind. We still hold the only connection of a pool of one.
        if has_hooks and not has_one_connection(self._connection.engine):
            self._session.bind = self._connection.engine

    def _roll_back(self) -> None:
        if self.revoke() or self.serves_hook():
            self._wait(self._link.roll_back())

    def _wait(self, steps: Awaitable[None]) -> None:
        (getattr(util, "await_", None) or vars(util)["await_only"] if self._is_async else _finish)(steps)


class _AfterRealCommit:
    """A session's listeners for `after_commit`. SQLAlchemy would also call them at the end of a nested transaction."""

    def __init__(self, listeners: Any, loan: Loan):
        self._listeners, self._loan = listeners, loan

    def __getattr__(self, name: str) -> Any:
        return getattr(self._listeners, name)

    def __bool__(self) -> bool:
        return bool(self._listeners)

    def __call__(self, session: Any) -> None:
        if not session.in_nested_transaction():
            # If we hold the connection, our own COMMIT has set this already.
            if _has_hooks(session) and not self._loan.is_over:
                self._loan.has_committed = True
            self._listeners(session)
        elif self._listeners:
            self._loan.warn(NESTED_HOOK, place_of_caller())


def _has_hooks(session: Any) -> bool:
    return any(getattr(session.dispatch, name) for name in HOOKS)
