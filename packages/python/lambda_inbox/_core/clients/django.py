"""Django. The handler runs in `atomic`, so its models need no `tx`."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from django.db import connections, transaction

from ..ground.driver import is_a
from ..ground.errors import BoundaryViolation, Unusable
from .base import Client, Link, leave, query_django, replaced


class Django(Client):
    is_async = False

    def __init__(self, db: Any):
        self._alias = db._alias if is_a(db, "django", "ConnectionProxy") else db.alias

    async def open(self) -> Link:
        # Each thread has its own.
        connection = connections[self._alias]
        if connection.vendor != "postgresql":
            raise Unusable(f"the inbox needs Postgres, and the database {self._alias!r} is {connection.vendor}")
        try:
            connection.ensure_connection()
        except BaseException:
            # If it is stopped while it sets a new connection up, Django keeps that one without autocommit.
            await DjangoLink(connection).discard()
            raise
        if connection.in_atomic_block or not connection.get_autocommit():
            raise Unusable(
                "Django's connection is in a transaction, so the inbox cannot commit: call the function outside of `atomic`, leave "
                "AUTOCOMMIT on, and test with TransactionTestCase or django_db(transaction=True)"
            )
        return DjangoLink(connection)


async def discard_unfinished() -> None:
    """Closes this thread's connections to Postgres on which a transaction has not fully ended. Django connects again at the next query."""
    for it in connections.all():
        if it.vendor == "postgresql" and (driver := it.connection):
            is_idle = it.autocommit and driver.autocommit and not driver.info.transaction_status
            if not is_idle or it.in_atomic_block or it.needs_rollback or it.run_on_commit:
                await DjangoLink(it).discard()


class DjangoLink(Link):
    def __init__(self, connection: Any):
        self.tx = connection
        self._atomic: Any = None

    async def query(self, sql: str) -> Any:
        return await query_django(self.tx, sql)

    run = query

    async def start(self) -> None:
        self._atomic = transaction.atomic(using=self.tx.alias)
        self._atomic.__enter__()

    async def flush(self) -> None:
        if self.tx.needs_rollback:
            raise BoundaryViolation.swallowed()

    async def commit(self) -> None:
        """The hooks of on_commit run here. The proof has shown before that this COMMIT is no ROLLBACK."""
        atomic, self._atomic = self._atomic, None
        await leave(atomic)

    async def release(self) -> None:
        if self._atomic:
            await leave(self._atomic, rolls_back=True)

    async def discard(self) -> None:
        # With a pool, Django's close() only gives the connection back.
        if hasattr(self.driver(), "pgconn"):
            self.driver().pgconn.finish()
        # Leaving `atomic` would query and connect. Django resets the rest of its state when it connects.
        self.tx.in_atomic_block = self.tx.closed_in_transaction = False
        self.tx.close()

    def driver(self) -> Any:
        return self.tx.connection

    @contextmanager
    def guarded(self) -> Iterator[None]:
        def check(execute: Any, *query: Any) -> Any:
            self.refuse_if_ended()
            return execute(*query)

        with replaced(self.tx, commit=self.refuse, rollback=self.refuse), self.tx.execute_wrapper(check):
            yield
