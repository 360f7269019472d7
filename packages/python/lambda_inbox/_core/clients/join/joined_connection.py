"""One connection, as a joined program sees it. It does what the server would do with that connection's statements."""

from __future__ import annotations

import re
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any, NoReturn

from ...ground.driver import is_a
from ...ground.errors import BoundaryViolation, sqlstate
from ...ground.sql import ISOLATION_LEVELS
from ...ground.statement import TABLE, savepoint_in, statements_of, tables_read_by, writes_in
from ..base import PlainLink
from ..loan import Loan
from .savepoint_stack import SavepointStack, Segment, InnerTransaction
from .settings import SET_CONFIG, SessionSettings

# How long a thread waits for the end of another thread's transaction, in seconds. That one may wait for this one.
PATIENCE = 1.0

# The status of a transaction, in both drivers.
IDLE, OPEN, IN_ERROR = 0, 2, 3

CONTROL = r"(?i)(begin|start|commit|end|rollback|abort|savepoint|release|set\s+transaction)\b"
UNSUPPORTED = r"(?i)^prepare\s+transaction|^set\s+session\s+characteristics|\band\s+chain$|\bon\s+commit\s+delete\s+rows"
LOCKS = r"(?i)\bfor\s+(?:no\s+key\s+|key\s+)?(?:update|share)\b"
DROPPED_AT_COMMIT = rf"(?is)^create\s[\w\s]*?table\s+(?:if not exists\s+)?{TABLE}.*\bon\s+commit\s+drop"
SET_LOCAL = r'(?i)^set\s+local\s+(time\s+zone|session\s+authorization|[\w."]+)'
SETTINGS = {"time zone": "timezone", "schema": "search_path", "session authorization": "session_authorization"}

SESSION_LOCK = "a lock of the session would end before the message commits: use pg_advisory_xact_lock in a transaction"
STRONGER_LEVEL = "the handler asks for {}, and its transaction has begun with {}: give create_inbox the option isolation_level"
UNCOMMITTED_READ = (
    "a statement uses the table {}, which another of the handler's connections has changed or locked and not committed; joined, it "
    "would see those rows: commit first, or use one session for both"
)


class OuterTransaction:
    """What the joined connections of one message share."""

    has_commits = _is_busy = False

    def __init__(self, link: PlainLink, loan: Loan):
        self.link, self.loan, self.stack, self.driver = link, loan, SavepointStack(link, loan), link.driver()
        self.is_psycopg2 = is_a(self.driver, "psycopg2", "connection")
        self.errors = sys.modules["psycopg2.errors" if self.is_psycopg2 else "psycopg.errors"]
        self.lock, self.thread = threading.Condition(), threading.get_ident()
        self.open: dict[JoinedConnection, InnerTransaction] = {}
        self.settings = SessionSettings()
        self._dropped: list[JoinedConnection] = []

    @contextmanager
    def step(self) -> Iterator[None]:
        """For our own book-keeping. If that fails, we no longer know what a rollback would undo, so the message fails."""
        with self.lock:
            if self.loan.violation:
                raise self.loan.violation
            try:
                self.loan.check()
                with self.busy():
                    yield
            except BaseException as error:
                self.loan.violation = self.loan.violation or error
                raise

    @contextmanager
    def busy(self) -> Iterator[None]:
        was_busy, self._is_busy = self._is_busy, True
        try:
            yield
        finally:
            self._is_busy = was_busy
            while self._dropped and not was_busy:
                self.roll_back(self._dropped.pop())

    def roll_back(self, joined: JoinedConnection) -> None:
        """It never raises, because that would hide the error that has caused it. The loan keeps a violation."""
        with self.lock:
            if self._is_busy:
                # The garbage collector closes a forgotten session, in the middle of another's query.
                self._dropped.append(joined)
            elif self.loan.is_over or self.loan.violation:
                self.open.pop(joined, None)
                self.lock.notify_all()
            else:
                with suppress(Exception):
                    joined.end(commits=False)

    def refuse(self, what: str) -> NoReturn:
        self.loan.fail(BoundaryViolation(f"{what} cannot join the message's transaction: remove it, or put it into inbox.outside"))


class JoinedConnection:
    is_tx = is_read_only = pool_resets = False
    level: str | None = None
    # The thread whose transaction the other threads wait for.
    _thread: int | None = None
    # A table of `tx` that others have read. That is right as long as `tx` stands for the message's transaction, and is never ended.
    _shown: str | None = None
    # psycopg2 does not notice a COMMIT that is sent as text, and begins no transaction afterwards.
    _is_adrift = False

    def __init__(self, outer: OuterTransaction):
        self.outer, self.autocommit = outer, outer.link.had_autocommit

    @property
    def status(self) -> int:
        work = self.outer.open.get(self)
        return IDLE if not work else IN_ERROR if work.has_failed else OPEN

    def begin(self) -> InnerTransaction:
        outer = self.outer
        with outer.lock:
            if self not in outer.open:
                self._wait_for_threads()
                with outer.step():
                    self._check_level(self.level)
                outer.open[self] = InnerTransaction()
                outer.open[self].is_read_only = self.is_read_only
            return outer.open[self]

    def end(self, commits: bool) -> None:
        outer, self._is_adrift = self.outer, False
        with outer.step():
            if self._shown:
                raise BoundaryViolation(UNCOMMITTED_READ.format(self._shown))
            if work := outer.open.pop(self, None):
                outer.has_commits |= commits
                outer.lock.notify_all()
                (outer.stack.commit if commits and not work.has_failed else outer.stack.undo)(work)

    def controls(self, statements: list[str]) -> bool:
        """Carries out a statement that begins or ends something, and returns whether it was one."""
        for statement in statements:
            if found := re.search(UNSUPPORTED, statement):
                self.outer.refuse(found[0].upper())
        if not (verbs := [found[1].lower() for it in statements if (found := re.match(CONTROL, it))]):
            return False
        if len(statements) > 1:
            self.outer.refuse(f"{verbs[0].upper()} in one query with other statements")
        if savepoint := savepoint_in(statements[0]):
            self.savepoint(*savepoint)
        elif verbs[0] in ("commit", "end", "rollback", "abort"):
            self.end(commits=verbs[0] in ("commit", "end"))
            self._is_adrift = self.outer.is_psycopg2
        elif verbs[0] in ("begin", "start") or not self._is_lone():
            work, modes = self.begin(), " ".join(statements[0].upper().split())
            with self.outer.step():
                self._check_level(next((it for it in ISOLATION_LEVELS if it in modes), None))
                self.outer.stack.leave()
                work.is_read_only = "READ ONLY" in modes or (work.is_read_only and "READ WRITE" not in modes)
        return True

    def savepoint(self, verb: str, name: str) -> None:
        if self._is_lone():
            raise self.outer.errors.NoActiveSqlTransaction("a savepoint can only be used in transaction blocks")
        work, stack = self.begin() if verb == "rollback" else self._sound_work(), self.outer.stack
        with self.outer.step():
            if verb == "savepoint":
                stack.leave()
                work.savepoints.append((name, len(work.segments), work.settings))
                return
            while work.savepoints and work.savepoints[-1][0] != name:
                work.savepoints.pop()
            if not work.savepoints:
                raise BoundaryViolation(f"the savepoint {name} does not exist on this connection")
            if verb == "release":
                work.savepoints.pop()
                stack.merge(work, _kept(work))
            else:
                stack.undo(work, _kept(work))
                work.settings, work.has_failed = work.savepoints[-1][2], False

    @contextmanager
    def running(self, sql: str) -> Iterator[None]:
        """Surrounds any other query."""
        outer = self.outer
        with outer.lock:
            is_lone, work = self._is_lone(), self._sound_work()
            with outer.busy():
                with outer.step():
                    outer.settings.see(self, sql, outer.open, self.pool_resets)
                    segment = outer.stack.enter(work)
                    for statement in statements_of(sql):
                        self._note(statement, segment)
                    outer.stack.hide(segment, [name.lower() for name, is_local in re.findall(SET_CONFIG, sql) if is_local[0] in "tT"])
                try:
                    yield
                except (Exception, GeneratorExit) as error:
                    self._recover(work, error)
                    raise
                except BaseException as stop:
                    outer.loan.violation = stop
                    raise
                finally:
                    if is_lone and not outer.loan.violation:
                        was_adrift = self._is_adrift
                        self.end(commits=True)
                        self._is_adrift = was_adrift

    def _is_lone(self) -> bool:
        return (self.autocommit or self._is_adrift) and self not in self.outer.open

    def _sound_work(self) -> InnerTransaction:
        if (work := self.begin()).has_failed and not self.outer.loan.violation:
            raise self.outer.errors.InFailedSqlTransaction("current transaction is aborted, commands ignored until end of transaction block")
        return work

    def _recover(self, work: InnerTransaction, error: BaseException) -> None:
        """Undoes a failed transaction at once, so that the other connections can go on."""
        outer = self.outer
        if sqlstate(error) == "25001":
            outer.refuse("a statement that needs a transaction of its own, or none,")
        if sqlstate(error) in ("40001", "25P02") or outer.driver.closed:
            # The program's own retry would have the same snapshot, or the same connection. 25P02 follows an error that we have missed.
            outer.loan.violation = outer.loan.violation or error
        elif outer.driver.info.transaction_status == IN_ERROR:
            work.has_failed = True
            with suppress(Exception), outer.step():
                outer.stack.undo(work, _kept(work))

    def _note(self, statement: str, segment: Segment) -> None:
        if re.search(r"(?i)\bpg_(try_)?advisory_lock", statement):
            raise BoundaryViolation(SESSION_LOCK)
        written = {table.lower() for verb, table in writes_in(statement) if verb != "CALL"}
        locks = re.search(LOCKS, statement)
        others = [(joined, it) for joined, work in self.outer.open.items() if joined is not self for it in work.segments]
        read = tables_read_by(statement) if others or locks else set()
        for joined, other in others:
            for table in read & (other.written | (other.locked if locks else other.locked & written)):
                if not joined.is_tx:
                    raise BoundaryViolation(UNCOMMITTED_READ.format(table))
                joined._shown = table
        # The server does not count a notification as a write.
        segment.written |= written | set(re.findall(r"(?i)^notify\s|\bpg_notify\(", statement))
        segment.locked |= read if locks else set()
        segment.work.temporary_tables += re.findall(DROPPED_AT_COMMIT, statement)
        names = (" ".join(it.lower().replace('"', "").split()) for it in re.findall(SET_LOCAL, statement))
        self.outer.stack.hide(segment, [SETTINGS.get(it, it) for it in names])

    def _check_level(self, wanted: Any) -> None:
        if wanted in ISOLATION_LEVELS[2:]:
            level = self.outer.stack.ask("SHOW transaction_isolation").upper()
            if ISOLATION_LEVELS.index(wanted) > ISOLATION_LEVELS.index(level):
                raise BoundaryViolation(STRONGER_LEVEL.format(wanted, level))

    def _wait_for_threads(self) -> None:
        """The transactions of threads take turns. Nobody waits for the handler's own thread, which usually waits for the others."""
        outer, self._thread = self.outer, threading.get_ident()
        while ahead := [it for it in outer.open if it._thread not in (None, self._thread, outer.thread)]:
            if not outer.lock.wait(PATIENCE):
                ahead[0]._thread = None


def _kept(work: InnerTransaction) -> int:
    """How many segments are before its last savepoint."""
    return work.savepoints[-1][1] if work.savepoints else 0
