"""Runs the transactions of several connections within one.

Savepoints nest, and connections do not. So we cut the work into stretches: what one transaction does until another takes over, or
until it sets a savepoint. Each stretch has a savepoint of ours. One that has not written is released when it ends, so a reader never
undoes a writer. A rollback works if its stretches are the last ones. Otherwise the message fails."""

from __future__ import annotations

import json
from typing import Any

from ...ground.driver import _finish
from ...ground.errors import BoundaryViolation
from ...ground.sql import _literal
from ..base import PlainLink
from ..loan import Loan

OVERLAP = (
    "two of the handler's transactions have overlapped, and the rollback of one would undo the other's writes: end the first before "
    "the second writes, or put the second into inbox.outside"
)

# The transaction and each open savepoint lock their ids from their first write on. The answer is NULL if the last has not written.
WRITTEN = """SELECT CASE WHEN count(*) FILTER (WHERE locktype = 'transactionid') > {}
    THEN CAST(json_agg(lower(relname)) FILTER (WHERE mode = 'RowExclusiveLock') AS text) END
    FROM pg_locks LEFT JOIN pg_class ON pg_class.oid = relation WHERE pid = pg_backend_pid()"""


class Work:
    """One transaction of the program's."""

    is_read_only = has_failed = False

    def __init__(self) -> None:
        # Those that have written, and the current one.
        self.stretches: list[Stretch] = []
        # The program's own, each with how many stretches and which settings were before it.
        self.savepoints: list[tuple[str, int, dict[str, str | None]]] = []
        # What it has set by SET LOCAL.
        self.settings: dict[str, str | None] = {}
        self.temporary_tables: list[str] = []


class Stretch:
    def __init__(self, work: Work, savepoint: str):
        self.work, self.savepoint = work, savepoint
        self.written: set[str] = set()
        self.locked: set[str] = set()
        # The values that its SET LOCAL hides.
        self.hidden: dict[str, str | None] = {}


class Joint:
    def __init__(self, link: PlainLink, loan: Loan):
        self._link, self._loan, self._count = link, loan, 0
        self._stack: list[Stretch] = []
        self._current: Stretch | None = None
        # SQL that goes with our next query. The COMMIT needs none of it.
        self._unsent: list[str] = []

    def enter(self, work: Work) -> Stretch:
        """The next statement belongs to this work."""
        if self._current and self._current.work is work:
            return self._current
        self.leave()
        self._count += 1
        stretch = self._current = Stretch(work, f"inbox_{self._count}")
        self._stack.append(stretch)
        work.stretches.append(stretch)
        if stretch.savepoint != self._link.first_savepoint:
            self._unsent.append(f"SAVEPOINT {stretch.savepoint}")
        self.hide(stretch, list(work.settings))
        self._set(work.settings)
        self.send(*["SET TRANSACTION READ ONLY"] * work.is_read_only)
        return stretch

    def hide(self, stretch: Stretch, names: list[str]) -> None:
        """Call it before a SET LOCAL."""
        stretch.hidden.update(self._values([it for it in names if it not in stretch.hidden]))

    def leave(self, is_final: bool = False) -> None:
        """Ends the current stretch. It is final if nothing can undo it any more."""
        stretch, self._current = self._current, None
        if not stretch:
            return
        if stretch.hidden:
            if not is_final:
                stretch.work.settings = self._values(list(stretch.hidden))
            self._set(stretch.hidden)
            self.send()
        if is_final or stretch.written:
            return
        if (tables := self.ask(WRITTEN.format(len(self._stack)))) is None:
            stretch.work.stretches.pop()
            self._release(len(self._stack) - 1)
        elif not stretch.locked:
            # A function has written, to some of these.
            stretch.written.update(json.loads(tables))

    def commit(self, work: Work) -> None:
        for table in work.temporary_tables:
            self.enter(work)
            self.send(f"DROP TABLE IF EXISTS pg_temp.{table} CASCADE")
        if self._current and self._current.work is work:
            self.leave(is_final=all(it.work is work for it in self._stack))
        if self._stack and self._stack[-1].work is work:
            self._release(0)

    def undo(self, work: Work, kept: int = 0) -> None:
        """Rolls back all but the first `kept` stretches."""
        if not (undone := work.stretches[kept:]):
            return
        if self._current and self._current.work is not work:
            self.leave()
        if self._stack[-len(undone) :] != undone:
            self._loan.fail(BoundaryViolation(OVERLAP))
        self._current = None
        del work.stretches[kept:]
        self.send(f"ROLLBACK TO {undone[0].savepoint}")
        self._release(len(self._stack) - len(undone))

    def merge(self, work: Work, kept: int) -> None:
        """Makes one stretch of all but the first `kept`, if we can. Each open savepoint takes one of the server's locks."""
        self.leave()
        while len(work.stretches) > kept + 1 and self._stack[-2:] == work.stretches[-2:]:
            last = work.stretches.pop()
            work.stretches[-1].written |= last.written
            work.stretches[-1].locked |= last.locked
            self._release(len(self._stack) - 1)

    def send(self, *statements: str) -> None:
        sql, self._unsent = "; ".join([*self._unsent, *statements]), []
        if sql:
            _finish(self._link.script(sql))

    def ask(self, sql: str) -> Any:
        self.send()
        return _finish(self._link.run(sql))

    def _release(self, place: int) -> None:
        self._unsent.append(f"RELEASE {self._stack[place].savepoint}")
        del self._stack[place:]

    def _values(self, names: list[str]) -> dict[str, str | None]:
        return {it: self.ask(f"SELECT current_setting({_literal(it)}, true)") for it in names}

    def _set(self, settings: dict[str, str | None]) -> None:
        for name, value in settings.items():
            self._unsent.append(f"SELECT set_config({_literal(name)}, {'NULL' if value is None else _literal(value)}, true)")
