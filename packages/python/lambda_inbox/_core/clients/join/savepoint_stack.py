"""Runs the transactions of several connections within one.

Savepoints nest, and connections do not. So we cut the work into segments: what one transaction does until another takes over, or
until it sets a savepoint. Each segment has a savepoint of ours. One that has not written is released when it ends, so a reader never
undoes a writer. A rollback works if its segments are the last ones. Otherwise the message fails."""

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


class InnerTransaction:
    """One transaction of the program's."""

    is_read_only = has_failed = False

    def __init__(self) -> None:
        # Those that have written, and the current one.
        self.segments: list[Segment] = []
        # The program's own, each with how many segments and which settings were before it.
        self.savepoints: list[tuple[str, int, dict[str, str | None]]] = []
        # What it has set by SET LOCAL.
        self.settings: dict[str, str | None] = {}
        self.temporary_tables: list[str] = []


class Segment:
    def __init__(self, work: InnerTransaction, savepoint: str):
        self.work, self.savepoint = work, savepoint
        self.written: set[str] = set()
        self.locked: set[str] = set()
        # The values that its SET LOCAL hides.
        self.hidden: dict[str, str | None] = {}


class SavepointStack:
    def __init__(self, link: PlainLink, loan: Loan):
        self._link, self._loan, self._count = link, loan, 0
        self._segments: list[Segment] = []
        self._current: Segment | None = None
        # SQL that goes with our next query. The COMMIT needs none of it.
        self._unsent: list[str] = []

    def enter(self, work: InnerTransaction) -> Segment:
        """The next statement belongs to this work."""
        if self._current and self._current.work is work:
            return self._current
        self.leave()
        self._count += 1
        segment = self._current = Segment(work, f"inbox_{self._count}")
        self._segments.append(segment)
        work.segments.append(segment)
        if segment.savepoint != self._link.first_savepoint:
            self._unsent.append(f"SAVEPOINT {segment.savepoint}")
        self.hide(segment, list(work.settings))
        self._set(work.settings)
        self.send(*["SET TRANSACTION READ ONLY"] * work.is_read_only)
        return segment

    def hide(self, segment: Segment, names: list[str]) -> None:
        """Call it before a SET LOCAL."""
        segment.hidden.update(self._values([it for it in names if it not in segment.hidden]))

    def leave(self, is_final: bool = False) -> None:
        """Ends the current segment. It is final if nothing can undo it any more."""
        segment, self._current = self._current, None
        if not segment:
            return
        if segment.hidden:
            if not is_final:
                segment.work.settings = self._values(list(segment.hidden))
            self._set(segment.hidden)
            self.send()
        if is_final or segment.written:
            return
        if (tables := self.ask(WRITTEN.format(len(self._segments)))) is None:
            segment.work.segments.pop()
            self._release(len(self._segments) - 1)
        elif not segment.locked:
            # A function has written, to some of these.
            segment.written.update(json.loads(tables))

    def commit(self, work: InnerTransaction) -> None:
        for table in work.temporary_tables:
            self.enter(work)
            self.send(f"DROP TABLE IF EXISTS pg_temp.{table} CASCADE")
        if self._current and self._current.work is work:
            self.leave(is_final=all(it.work is work for it in self._segments))
        if self._segments and self._segments[-1].work is work:
            self._release(0)

    def undo(self, work: InnerTransaction, kept: int = 0) -> None:
        """Rolls back all but the first `kept` segments."""
        if not (undone := work.segments[kept:]):
            return
        if self._current and self._current.work is not work:
            self.leave()
        if self._segments[-len(undone) :] != undone:
            self._loan.fail(BoundaryViolation(OVERLAP))
        self._current = None
        del work.segments[kept:]
        self.send(f"ROLLBACK TO {undone[0].savepoint}")
        self._release(len(self._segments) - len(undone))

    def merge(self, work: InnerTransaction, kept: int) -> None:
        """Makes one segment of all but the first `kept`, if we can. Each open savepoint takes one of the server's locks."""
        self.leave()
        while len(work.segments) > kept + 1 and self._segments[-2:] == work.segments[-2:]:
            last = work.segments.pop()
            work.segments[-1].written |= last.written
            work.segments[-1].locked |= last.locked
            self._release(len(self._segments) - 1)

    def send(self, *statements: str) -> None:
        sql, self._unsent = "; ".join([*self._unsent, *statements]), []
        if sql:
            _finish(self._link.script(sql))

    def ask(self, sql: str) -> Any:
        self.send()
        return _finish(self._link.run(sql))

    def _release(self, place: int) -> None:
        self._unsent.append(f"RELEASE {self._segments[place].savepoint}")
        del self._segments[place:]

    def _values(self, names: list[str]) -> dict[str, str | None]:
        return {it: self.ask(f"SELECT current_setting({_literal(it)}, true)") for it in names}

    def _set(self, settings: dict[str, str | None]) -> None:
        for name, value in settings.items():
            self._unsent.append(f"SELECT set_config({_literal(name)}, {'NULL' if value is None else _literal(value)}, true)")
