"""Notices that a task's nested transaction undoes another task's write. Savepoints belong to the connection, which they share."""

from __future__ import annotations

import sys
from contextvars import ContextVar
from typing import Any

from ...ground.errors import BoundaryViolation
from ...ground.statement import savepoint_in, statements_of, writes_in
from ..loan import Loan

UNDONE = (
    "a nested transaction rolled back, which undoes what another task wrote through tx in the meantime: await nested transactions one at "
    "a time"
)

# A task that is made within a nested transaction inherits it.
_entered: ContextVar[tuple[_Savepoint, ...]] = ContextVar("entered", default=())


class _Savepoint:
    has_foreign_write = False

    def __init__(self, name: str, task: Any):
        self.name, self.task = name, task


class Nesting:
    def __init__(self, loan: Loan):
        self._loan = loan
        self._open: list[_Savepoint] = []

    def see(self, sql: str) -> None:
        if not self._open and sql[:9].upper() != "SAVEPOINT":
            return
        for statement in statements_of(sql):
            if savepoint := savepoint_in(statement):
                self._follow(*savepoint)
            elif writes_in(statement):
                for it in self._open:
                    # A task that has ended has only sent the SAVEPOINT for another, as in `wait_for`.
                    it.has_foreign_write |= it not in _entered.get() and not it.task.done()

    def _follow(self, verb: str, name: str) -> None:
        asyncio = sys.modules.get("asyncio")
        if verb == "savepoint" and asyncio and asyncio._get_running_loop():
            self._open.append(_Savepoint(name, asyncio.current_task()))
            _entered.set((*(it for it in _entered.get() if it in self._open), self._open[-1]))
        elif named := [it for it in self._open if it.name == name]:
            if verb == "rollback" and named[-1].has_foreign_write:
                # An error here would leave the driver's book-keeping wrong.
                self._loan.violation = BoundaryViolation(UNDONE)
            del self._open[self._open.index(named[-1]) :]
