"""Runs the messages of a batch in sets, and halves a set that fails.

A set goes through the usual transaction as one message, its stand-in. A message that ends up alone is left to the lanes, with all that
must wait for it. So only the lanes decide about a single message's time, and about parking.
"""

from __future__ import annotations

from collections import deque
from typing import NamedTuple

from ..batch.invocation import Invocation
from ..batch.lanes import CrashDetector, Lanes, Parking
from ..batch.turns import TURNS_MAX
from ..ground.errors import Outage, first_line
from ..outcome.verdict import is_busy
from ..record.messages import Message
from ..record.state import Attempt, hindered
from .handler import SomeFailed
from .look_up import has_a_plain_key, look_up
from .plan import sets_of, ties_of, waves_of
from .sql import claim_of

# How long the claim of a part waits while we search for the keys that another delivery holds.
PART_WAIT_MS = 5

# How many claims may fail in that search. The rest is then reported as busy.
SEARCH_MAX = 200

# A set is halved after so many namings, because its handler may name only the first of many bad messages.
NAMINGS_MAX = 3


class _Unserved(Exception):
    """No set can get a claim."""


class _Set(NamedTuple):
    members: list[Message]
    wait_ms: int
    # Whether all are delivered for the first time, and have not failed together.
    is_new: bool
    # How often it has run, and lost members that were named as failed.
    namings: int = 0


class _Failed(NamedTuple):
    size: int
    attempt: Attempt


class Sets:
    """One batch of a bulk handler."""

    def __init__(self, invocation: Invocation, messages: list[Message], parking: Parking | None, crash_detector: CrashDetector | None):
        self._invocation, self._parking, self._crash_detector = invocation, parking, crash_detector
        self._messages = [it for it in messages if it.is_open and not it.is_behind]
        self._has_started = self._has_claimed = False
        self._busy_claims = 0
        # The last set that has failed with a message, by the message's id().
        self._failed_in: dict[int, _Failed] = {}

    async def run(self) -> None:
        """Runs each message that is open, and finds out which have committed."""
        invocation = self._invocation
        try:
            if not self._crash_detector and not (self._parking and self._parking.runs_due):
                await self._run_waves()
        except _Unserved:
            return
        except Outage as error:
            if not self._has_claimed:
                raise
            # What is proven stays done.
            invocation.log("error", "the inbox cannot ask the database which messages have committed", {"reason": str(error)})
            return
        rest = [it for it in self._messages if it.is_open]
        for message in filter(_can_share, rest):
            message.claim_sql = message.claim_sql or claim_of(invocation.consumer, [message], invocation.settings.claim_wait_ms)
        await Lanes(invocation, rest, self._parking, self._crash_detector).run(follows_sets=self._has_started)
        await self._report_unfinished_search(rest)

    async def _run_waves(self) -> None:
        blocked: set[object] = set()
        for wave in waves_of(self._messages):
            ready = [it for it in wave if _can_share(it) and (not blocked or blocked.isdisjoint(ties_of(it)))]
            wait_ms = self._invocation.settings.claim_wait_ms
            # Only new messages make a set of their whole wave.
            await self._search([_Set(members, wait_ms, is_new=len(members) == len(ready)) for members in sets_of(ready)])
            blocked.update(tie for it in wave if not it.state.is_done for tie in ties_of(it))

    async def _search(self, sets: list[_Set]) -> None:
        """Both halves run before either is halved, because one of them is often good. Then the newest parts come first, so that some
        get small enough to commit before the time ends. The parts of a set that hung come last.
        What remains of a set without its named messages is probably good, so it runs at once."""
        stack = deque([sets])
        while stack:
            siblings = deque(stack.pop())
            while siblings:
                part = siblings.popleft()
                smaller = await self._attempt(part)
                if smaller and (failed := self._failed_in.get(id(part.members[0]))) and failed.attempt.was_stopped:
                    stack.appendleft(smaller)
                elif len(smaller) == 1:
                    siblings.extendleft(smaller)
                else:
                    stack.append(smaller)

    async def _attempt(self, part: _Set) -> list[_Set]:
        """Returns the sets that must run in its place."""
        invocation, members = self._invocation, part.members
        claim_sql = claim_of(invocation.consumer, members, part.wait_ms)
        if len(members) == 1:
            members[0].claim_sql = claim_sql
        if len(members) < 2 or invocation.left < invocation.total / TURNS_MAX:
            return []
        # Half of the time stays for its parts, and for the others.
        has_all = part.is_new and sum(map(_can_share, self._messages)) == len(members)
        stand_in = Message(members[0].record, key=members[0].key)
        stand_in.members, stand_in.claim_sql = members, claim_sql
        worker, self._has_started = invocation.form.new_worker(invocation), True
        try:
            with invocation.spans.around(stand_in):
                attempt = await worker.attempt(stand_in, invocation.left / (1 if has_all else 2), lambda: None)
        finally:
            await worker.close()
        if attempt.is_outage:
            for message in members:
                message.state.note_attempt(attempt)
            raise _Unserved
        self._has_claimed |= attempt.is_past_claim
        await self._note_results(attempt, members)
        rest = [it for it in members if _can_share(it)]
        if len(rest) == len(members):
            return self._halve(part, attempt)
        smaller = part._replace(members=rest, namings=part.namings + isinstance(attempt.error, SomeFailed))
        return self._halve(smaller, attempt) if smaller.namings >= NAMINGS_MAX and len(rest) > 1 else [smaller]

    async def _note_results(self, attempt: Attempt, members: list[Message]) -> None:
        """Notes what the attempt has shown about each member."""
        if attempt.has_tried_to_commit:
            await self._confirm_commit(attempt, members)
        elif attempt.stage == "known":
            await look_up(self._invocation, members)
        elif attempt.stage == "opening":
            # This also tells an outage from a claim that one message spoils.
            await look_up(self._invocation, [it for it in members if has_a_plain_key(it)])
        elif isinstance(attempt.error, SomeFailed):
            for message, error in attempt.error.failed:
                _fail(message, attempt, error)

    async def _confirm_commit(self, attempt: Attempt, members: list[Message]) -> None:
        if attempt.stage != "committed":
            try:
                # One key would prove nothing about the others, because another delivery may have stored it.
                await look_up(self._invocation, members)
            except Outage:
                for message in members:
                    _fail(message, attempt, attempt.error)
                    message.state.note_doubt()
                raise
            if not all(it.state.is_done and not it.state.is_mismatch for it in members):
                return
        # A hook of the user's may have failed after the COMMIT. Only the first member reports that.
        members[0].state.note_attempt(attempt)
        committed = Attempt("committed")
        for message in members[1:]:
            message.state.note_attempt(committed)

    def _halve(self, part: _Set, attempt: Attempt) -> list[_Set]:
        members, was_busy = part.members, is_busy(attempt)
        self._busy_claims += was_busy
        if (was_busy and self._busy_claims >= SEARCH_MAX) or self._invocation.fails_before_commit:
            for message in members:
                _fail(message, attempt, attempt.error)
            return []
        if not was_busy:
            # If each part succeeds, nothing else tells of it.
            if not self._failed_in:
                self._invocation.log(
                    "warn",
                    "a bulk transaction has failed, so its messages are retried in two halves",
                    {"count": len(members), "reason": _why(attempt)},
                )
            self._failed_in.update(dict.fromkeys(map(id, members), _Failed(len(members), attempt)))
        middle = len(members) // 2
        return [_Set(half, PART_WAIT_MS if was_busy else part.wait_ms, is_new=False) for half in (members[:middle], members[middle:])]

    async def _report_unfinished_search(self, rest: list[Message]) -> None:
        """If the time has ended before we knew who spoils a set, one member reports the failure. Other sources than SQS count no
        receives, so we count a try of the record that has the most, which makes the next sets smaller and blames nobody."""
        unjudged = [it for it in rest if it.is_open and not it.is_noted]
        if not (message := max((it for it in unjudged if id(it) in self._failed_in), key=lambda it: it.receives, default=None)):
            return
        size, attempt = self._failed_in[id(message)]
        why = f"a bulk transaction of {size} message(s) has failed, and too little time was left to find the cause: {_why(attempt)}"
        if message.state.can_run:
            message.state.note_attempt(hindered("aborted", why))
        counted = max([message, *unjudged], key=lambda it: it.receives)
        if self._parking and counted.row:
            await self._parking.note_try(counted, why)


def _can_share(message: Message) -> bool:
    return message.state.can_run and not message.is_ignored


def _fail(message: Message, of_set: Attempt, error: BaseException | None) -> None:
    attempt = Attempt(of_set.stage, error)
    attempt.claim_error = of_set.claim_error
    message.state.note_attempt(attempt)


def _why(attempt: Attempt) -> str:
    return "the transaction did not commit" if attempt.error is None else first_line(attempt.error)
