"""Joins SQLAlchemy below its pool, so that its sessions and connections work as they always do.

SQLAlchemy's `create_savepoint` would not do, because closing one session would undo another's commit.
"""

from __future__ import annotations

from typing import Any

from sqlalchemy import event
from sqlalchemy.pool import NullPool

from ...ground.driver import _finish
from ...ground.errors import BoundaryViolation
from ..base import PlainLink, replaced
from ..loan import Commit
from ..session import HOOKS, SECOND_CONNECTION
from .loan import JoinedLoan


class JoinedSessionLoan(JoinedLoan):
    def __init__(self, link: PlainLink, held: Any, new_session: Any):
        super().__init__(link)
        self._engine, self._new_session = held.engine, new_session
        self._pool = NullPool(self.new_proxy, dialect=held.dialect)
        # The `connect` listeners have already run on the real connection. Copy `checkout` and `checkin` listeners, which may set a tenant.
        event.listen(self._pool, "connect", lambda _, record: record.info.update(held.info))
        for name in "checkout", "checkin":
            for listener in getattr(getattr(held.engine.pool.dispatch, name), "listeners", ()):
                event.listen(self._pool, name, listener)

    async def start(self, connection: Any) -> None:
        self.lent, self.tx = connection, self._new_session(bind=self._engine)
        event.listen(self.tx, "after_begin", self._mark)

    def connect(self, key: Any = None) -> Any:
        return self._pool.connect()

    async def flush(self) -> None:
        if not self.tx.is_active:
            raise BoundaryViolation.swallowed()
        self.tx.flush()

    async def commit(self, send: Commit, has_hooks: bool = False) -> None:
        """Sends the message's COMMIT from within the last commit of `tx`, so that the session's hooks run after the real COMMIT."""
        commit = super().commit
        if not self.tx.in_transaction():
            await commit(send)
        else:
            has_hooks = any(getattr(self.tx.dispatch, name) for name in HOOKS)
            proxy = self.tx.connection(bind_arguments={"bind": self._engine}).connection.dbapi_connection
            with replaced(proxy, commit=lambda: _finish(commit(send, has_hooks))):
                self.tx.get_transaction().commit()
        await self.end()

    async def end(self) -> None:
        await super().end()
        self.tx.close()

    def _mark(self, _session: Any, _transaction: Any, connection: Any) -> None:
        joined = getattr(connection.connection.dbapi_connection, "_joined", None)
        if not joined or joined.outer is not self.outer:
            # The session keeps this connection, and would use it if the error is caught.
            connection.invalidate()
            self.fail(BoundaryViolation.late() if self.is_over else BoundaryViolation(SECOND_CONNECTION))
        joined.is_tx = True
