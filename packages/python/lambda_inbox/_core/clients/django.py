"""Django. The handler runs in `atomic`, so its models need no `tx`."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from typing import Any

from django import get_version
from django.conf import settings
from django.db import connections, transaction
from django.db.backends.base.base import BaseDatabaseWrapper

from ..ground.driver import close_now, is_a
from ..ground.errors import BoundaryViolation, Unusable
from .base import Client, Link, PlainLink, leave, query_by_cursor, replaced
from .drivers import is_connection, link_of
from .loan import Commit, Loan

# The methods by which `atomic` reaches the driver.
MUTED = ("_set_autocommit", "_commit", "_rollback")

# They do not close the connection while a handler runs. close_old_connections() calls the second, which takes a
# connection in `atomic` for broken.
KEPT_OPEN = ("_close", "close_if_unusable_or_obsolete")

# Whether this version has the private methods that we need to hold its connection.
IS_KNOWN = all(hasattr(BaseDatabaseWrapper, name) for name in (*MUTED, "run_and_clear_commit_hooks"))


class Django(Client):
    is_async = False

    def __init__(self, db: Any):
        self._alias = self.shared = db._alias if is_a(db, "django", "ConnectionProxy") else db.alias
        self._spare = Spare(self._alias)
        if settings.configured:
            self._connection()

    def check_can_join(self) -> None:
        if not IS_KNOWN:
            raise Unusable(f"join does not support Django {get_version()}: remove it, because models use the transaction anyway")

    async def open(self) -> Link:
        connection = self._connection()
        try:
            if hasattr(connection, "close_if_health_check_failed"):
                connection.close_if_health_check_failed()
            connection.ensure_connection()
        except BaseException:
            # If it is stopped while it sets a new connection up, Django keeps that one without autocommit.
            _close(connection)
            raise
        if connection.in_atomic_block or not connection.get_autocommit():
            raise Unusable(
                "Django's connection is in a transaction, so the inbox cannot commit: call the function outside of `atomic`, leave "
                "AUTOCOMMIT on, and test with TransactionTestCase or django_db(transaction=True)"
            )
        if not is_connection(connection.connection) or not IS_KNOWN:
            return DjangoLink(connection)
        link = link_of(connection.connection, lambda _, is_usable: None if is_usable else _close(connection))
        link.orm = partial(HeldAtomicLoan, connection)
        return link

    @contextmanager
    def apart(self) -> Iterator[None]:
        usual, own = connections[self._alias], connections.create_connection(self._alias)
        try:
            connections[self._alias] = own
            yield
        finally:
            connections[self._alias] = usual
            own.close()

    def spare(self) -> Client:
        """Django has one connection for each thread, so the spare is another one with the same settings."""
        return self._pool() or self._spare

    async def close_spare(self) -> None:
        await self._spare.close_idle()

    async def close_idle(self) -> None:
        if pool := self._pool():
            self.tries = pool.tries
            await pool.close_idle()

    def _pool(self) -> Client | None:
        if pool := getattr(self._connection(), "pool", None):
            from .psycopg import PsycopgPool

            return PsycopgPool(pool)
        return None

    def _connection(self) -> Any:
        """Each thread has its own."""
        connection = connections[self._alias]
        if connection.vendor != "postgresql":
            raise Unusable(f"the inbox needs Postgres, and the database {self._alias!r} is {connection.vendor}")
        return connection


class Spare(Client):
    """A connection with the settings of a Django database, which belongs to no thread."""

    is_async = False

    def __init__(self, alias: str):
        self._alias = alias
        self._idle: list[Any] = []

    async def open(self) -> Link:
        if not self._idle:
            own = connections.create_connection(self._alias)
            own.ensure_connection()
            self._idle.append(own.connection)
        return link_of(self._idle.pop(), lambda connection, is_usable: self._idle.append(connection) if is_usable else None)

    async def close_idle(self) -> None:
        while self._idle:
            close_now(self._idle.pop())


async def discard_unfinished() -> None:
    """Closes this thread's connections to Postgres on which a transaction has not fully ended. Django connects again at the next query."""
    for it in connections.all():
        if it.vendor == "postgresql" and (driver := it.connection):
            is_idle = it.autocommit and driver.autocommit and not driver.info.transaction_status
            if not is_idle or it.in_atomic_block or it.needs_rollback or it.run_on_commit:
                _close(it)


def postpone_close(loan: Loan, is_forced: bool = False) -> None:
    """If Django would have closed the connection, the inbox does so after the message, unless the session is as clean as a new one."""
    if (is_forced or loan.tx.settings_dict["CONN_MAX_AGE"] == 0) and not getattr(loan.tx, "pool", None):
        loan.session_use.expects_new_session = True


def _close(connection: Any) -> None:
    # A stop may have landed before they were put back.
    for name in (*MUTED, *KEPT_OPEN, "commit", "rollback"):
        vars(connection).pop(name, None)
    # With a pool, Django's close() only gives the connection back.
    if hasattr(connection.connection, "pgconn"):
        connection.connection.pgconn.finish()
    # Leaving `atomic` would query and connect. Django resets the rest of its state when it connects.
    connection.in_atomic_block = connection.closed_in_transaction = False
    connection.close()


class AtomicLoan(Loan):
    _atomic: Any = None

    async def start(self, connection: Any) -> None:
        self.tx, atomic = connection, transaction.atomic(using=connection.alias)
        atomic.__enter__()
        self._atomic = atomic

    @contextmanager
    def guarded(self) -> Iterator[None]:
        def check(execute: Any, *query: Any) -> Any:
            """For a cursor that is older than the loan."""
            if not self.is_over:
                self.check()
            return execute(*query)

        # After close() the message fails, and we close the connection.
        kept_open = {"_close": lambda: None, "close_if_unusable_or_obsolete": partial(postpone_close, self)}
        with replaced(self.tx, commit=self.refuse, rollback=self.refuse, **kept_open), self.tx.execute_wrapper(check):
            yield

    async def flush(self) -> None:
        self._check_block()
        if self.tx.needs_rollback:
            raise BoundaryViolation.swallowed()

    async def end(self, rolls_back: bool = True) -> None:
        atomic, self._atomic = self._atomic, None
        if atomic:
            self._check_block()
            await leave(atomic, rolls_back)

    def _check_block(self) -> None:
        if self.tx.closed_in_transaction or self.tx.savepoint_ids:
            raise BoundaryViolation("the handler closed Django's connection, or left an `atomic` block open: remove that call")


class HeldAtomicLoan(AtomicLoan):
    """On a connection that we hold. The outermost `atomic` does only Django's book-keeping."""

    def __init__(self, connection: Any, link: PlainLink):
        super().__init__(link.is_idle)
        self.tx, self._link = connection, link

    async def start(self, connection: Any) -> None:
        with self._muted():
            await super().start(self.tx)

    async def commit(self, send: Commit) -> None:
        hooks, self.tx.run_on_commit = self.tx.run_on_commit, []
        await send(bool(hooks))
        await self.end(rolls_back=False)
        if hooks:
            self._link.restore()
            self.tx.run_on_commit = hooks
            self.tx.run_and_clear_commit_hooks()

    async def end(self, rolls_back: bool = True) -> None:
        with self._muted():
            await super().end(rolls_back)

    def _muted(self) -> AbstractContextManager[None]:
        return replaced(self.tx, **dict.fromkeys(MUTED, lambda *_: None))


class DjangoLink(Link):
    """For a driver or a version that we do not know. Django runs the transaction."""

    def __init__(self, connection: Any):
        self._connection = connection
        self.loan = self._atomic = AtomicLoan(lambda: False)

    async def query(self, sql: str) -> Any:
        return await query_by_cursor(self._connection, sql)

    run = query

    async def start(self) -> None:
        await self._atomic.start(self._connection)

    async def commit(self) -> None:
        """The hooks of on_commit run here. The proof has shown before that this COMMIT is no ROLLBACK."""
        await self._atomic.end(rolls_back=False)

    async def release(self) -> None:
        """Django keeps its connection."""

    async def discard(self) -> None:
        _close(self._connection)

    def driver(self) -> Any:
        return self._connection.connection
