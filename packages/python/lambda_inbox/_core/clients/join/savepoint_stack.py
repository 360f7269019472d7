"""Runs the transactions of several connections within one real transaction.

Savepoints nest, but the transactions of different connections can interleave. So each transaction is cut into segments: a segment lasts
until another transaction sends a statement, or until its own transaction creates a savepoint. Each segment has one savepoint of ours.
A segment that has not written is released when it ends, so that a reader's rollback never undoes a writer. A transaction can roll back
only if its segments are at the top of the stack. Otherwise the message fails."""

from __future__ import annotations

import json
from typing import Any, NamedTuple

from ...ground.driver import _finish
from ...ground.errors import BoundaryViolation
from ...ground.sql import _literal
from ..base import PlainLink
from ..deferrable import HAS_DEFERRABLE, has_deferrable
from ..loan import Loan
from .setting_changes import SettingChange

OVERLAP = (
    "two of the handler's transactions overlapped, and the rollback of one would undo the other's writes: end the first before the "
    "second writes, or run the second in inbox.outside"
)

# Returns the written tables, or NULL if the innermost savepoint has not written. The transaction and each open savepoint lock their
# transaction ids at their first write, so the number of those locks tells whether it has.
WRITTEN = """SELECT CASE WHEN count(*) FILTER (WHERE locktype = 'transactionid') > {}
    THEN CAST(json_agg(lower(relname)) FILTER (WHERE mode = 'RowExclusiveLock') AS text) END
    FROM pg_locks LEFT JOIN pg_class ON pg_class.oid = relation WHERE pid = pg_backend_pid()"""


class Savepoint(NamedTuple):
    """A savepoint that the application has created, with the state of its transaction at that time."""

    name: str
    segment_count: int
    local_settings: dict[str, str | None]
    plain_set_count: int


class InnerTransaction:
    """One of the application's own transactions."""

    is_read_only = False
    has_failed = False

    def __init__(self) -> None:
        # The segments that have written, and the current one.
        self.segments: list[Segment] = []
        self.savepoints: list[Savepoint] = []
        self.local_settings: dict[str, str | None] = {}
        self.plain_sets: list[SettingChange] = []
        self.temporary_tables: list[str] = []

    @property
    def segments_before_savepoint(self) -> int:
        return self.savepoints[-1].segment_count if self.savepoints else 0

    @property
    def has_written(self) -> bool:
        return any(segment.written for segment in self.segments)


class Segment:
    def __init__(self, transaction: InnerTransaction, savepoint: str, session_before: dict[str, SettingChange]):
        self.transaction = transaction
        self.savepoint = savepoint
        self.session_before = session_before
        self.written: set[str] = set()
        self.locked: set[str] = set()
        # The values that its SET LOCAL statements have replaced.
        self.hidden: dict[str, str | None] = {}


class SavepointStack:
    def __init__(self, link: PlainLink, loan: Loan):
        self._link = link
        self._loan = loan
        self._count = 0
        self._segments: list[Segment] = []
        self._current: Segment | None = None
        # SQL that is sent with our next query. The message's COMMIT needs none of it.
        self._unsent: list[str] = []
        # The plain SETs of this message that are in effect on the real connection, by the setting's name. Segments keep earlier
        # versions of the dict, so replace it instead of changing it.
        self.session: dict[str, SettingChange] = {}

    def enter(self, transaction: InnerTransaction) -> Segment:
        """Makes the next statement part of this transaction."""
        if self._current and self._current.transaction is transaction:
            return self._current
        self.leave()
        self._count += 1
        segment = self._current = Segment(transaction, f"inbox_{self._count}", self.session)
        self._segments.append(segment)
        transaction.segments.append(segment)
        if segment.savepoint != self._link.first_savepoint:
            self.send_later(f"SAVEPOINT {segment.savepoint}")
        self.hide(segment, list(transaction.local_settings))
        self.set_later(transaction.local_settings)
        if transaction.is_read_only:
            self.send_later("SET TRANSACTION READ ONLY")
        if self._unsent and self._link.driver() not in has_deferrable:
            has_deferrable[self._link.driver()] = self.ask(f"SELECT {HAS_DEFERRABLE}") == "true"
        self.send()
        return segment

    def hide(self, segment: Segment, names: list[str]) -> None:
        """Saves the current values of these settings. Call it before a SET LOCAL."""
        segment.hidden.update(self.values([name for name in dict.fromkeys(names) if name not in segment.hidden]))

    def leave(self, is_final: bool = False) -> None:
        """Ends the current segment. `is_final` means that no rollback of the application can undo it any more."""
        segment, self._current = self._current, None
        if not segment:
            return
        if segment.hidden:
            if not is_final:
                segment.transaction.local_settings = self.values(list(segment.hidden))
            self.set_later(segment.hidden)
            self.send()
        if is_final or segment.written:
            return
        if (tables := self.ask(WRITTEN.format(len(self._segments)))) is None:
            segment.transaction.segments.pop()
            self._release(len(self._segments) - 1)
        elif not segment.locked:
            # The SQL showed no write, so an SQL function has written to some of these tables.
            segment.written.update(json.loads(tables))

    def commit(self, transaction: InnerTransaction) -> None:
        for table in transaction.temporary_tables:
            self.enter(transaction)
            self.send(f"DROP TABLE IF EXISTS pg_temp.{table} CASCADE")
        if self._current and self._current.transaction is transaction:
            self.leave(is_final=all(segment.transaction is transaction for segment in self._segments))
        if self._segments and self._segments[-1].transaction is transaction:
            self._release(0)

    def undo(self, transaction: InnerTransaction, kept: int = 0) -> None:
        """Rolls back all but the first `kept` segments of the transaction."""
        if not (undone := transaction.segments[kept:]):
            return
        if self._current and self._current.transaction is not transaction:
            self.leave()
        if self._segments[-len(undone) :] != undone:
            self._loan.fail(BoundaryViolation(OVERLAP))
        self._current = None
        del transaction.segments[kept:]
        self.send(f"ROLLBACK TO {undone[0].savepoint}")
        self.session = undone[0].session_before
        self._release(len(self._segments) - len(undone))

    def merge(self, transaction: InnerTransaction, kept: int) -> None:
        """Merges the segments after the first `kept` if they are adjacent, because each open savepoint uses one of the server's locks."""
        self.leave()
        while len(transaction.segments) > kept + 1 and self._segments[-2:] == transaction.segments[-2:]:
            last = transaction.segments.pop()
            transaction.segments[-1].written |= last.written
            transaction.segments[-1].locked |= last.locked
            self._release(len(self._segments) - 1)

    def send(self, *statements: str) -> None:
        if sql := self._after_unsent(*statements):
            _finish(self._link.script(sql))

    def send_later(self, *statements: str) -> None:
        self._unsent += statements

    def ask(self, query: str) -> Any:
        return _finish(self._link.run(self._after_unsent(query)))

    def values(self, names: list[str]) -> dict[str, str | None]:
        return {name: self.ask(f"SELECT current_setting({_literal(name)}, true)") for name in names}

    def set_later(self, settings: dict[str, str | None], is_local: bool = True) -> None:
        for name, value in settings.items():
            self.send_later(f"SELECT set_config({_literal(name)}, {'NULL' if value is None else _literal(value)}, {is_local})")

    def _after_unsent(self, *statements: str) -> str:
        unsent, self._unsent = self._unsent, []
        return "; ".join([*unsent, *statements])

    def _release(self, position: int) -> None:
        self.send_later(f"RELEASE {self._segments[position].savepoint}")
        del self._segments[position:]
