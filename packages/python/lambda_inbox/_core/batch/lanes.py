"""Runs the messages of a batch: each in its lane, and for as long as the rule for time allows."""

from __future__ import annotations

from collections import deque
from functools import partial
from typing import Protocol, cast

from ..ground import clock
from ..record.messages import Message
from ..record.state import Attempt
from .invocation import EarlyClaimWorker, Invocation, Worker
from .turns import Turns, Waiting, at_once, in_order, is_patient, lanes_of

# We ask the table after this many messages, so that the last question fits into the reserve.
UNCONFIRMED_MAX = 500


class Parking(Protocol):
    """What the lanes and a bulk handler's sets tell the table of parked records."""

    # Whether the messages are from that table.
    runs_due: bool

    def note_stop(self, message: Message, limit: float, is_hurried: bool) -> None:
        """`is_hurried` if a later delivery has more time."""

    async def note_failures(self, messages: list[Message]) -> None: ...
    async def note_try(self, message: Message, why: str) -> None: ...


class CrashDetector(Protocol):
    """Looks for a record that ends the process. The records then run one at a time."""

    async def begin(self, message: Message) -> bool: ...
    async def end(self, message: Message) -> None: ...


class Lanes:
    """The messages of a lane run one after the other."""

    def __init__(
        self, invocation: Invocation, messages: list[Message], parking: Parking | None = None, crash_detector: CrashDetector | None = None
    ):
        self._invocation = invocation
        self._form = invocation.form
        self._messages = messages
        self._parking = parking
        self._crash_detector = crash_detector
        # An ordered source needs each outcome at once, because a group waits for it. So does one whose failures we must note.
        self._confirms_each = parking is not None or any(message.group is not None for message in messages)
        self._unconfirmed: list[Message] = []
        unfinished = [message for message in messages if message.is_open and not message.is_behind]
        workers = 1 if self._crash_detector else at_once(unfinished, invocation.settings.concurrency)
        self._lanes = deque(lanes_of(unfinished) if workers > 1 else [in_order(unfinished)])
        self._waiting = Waiting(unfinished, lambda it: it.state.can_run)
        self._turns = invocation.turns = Turns(invocation.total, workers, is_patient(unfinished, rolls_back=True))
        self._follows_sets = self._claims_ahead = False

    async def run(self, follows_sets: bool = False, claims_ahead: bool = False) -> None:
        """Runs each message that is open, and finds out which have committed. `follows_sets` if a bulk handler has had part of the time.
        With `claims_ahead`, the only worker claims its first message before that message's turn, so reconnecting does not use it up."""
        self._follows_sets = self._turns.has_any_started = follows_sets
        self._claims_ahead = claims_ahead
        # Each worker has its first lane before any starts, so that those lanes do not count as waiting.
        firsts = [deque(self._take()) for _ in range(min(self._turns.workers, len(self._lanes)))]
        if len(firsts) > 1:
            import asyncio

            for error in await asyncio.gather(*map(self._work, firsts), return_exceptions=True):
                if error is not None:
                    raise error
        elif firsts:
            await self._work(firsts[0])
        if not self._confirms_each:
            # A handler that was stopped may have committed since we asked.
            last = {id(it) for it in self._unconfirmed}
            await self._form.confirm_commits(self._invocation, [it for it in self._messages if _was_stopped(it) or id(it) in last])

    async def _work(self, lane: deque[Message]) -> None:
        worker = self._form.new_worker(self._invocation)
        try:
            if self._claims_ahead and lane:
                outage = await cast(EarlyClaimWorker, worker).claim_ahead(lane[0], partial(self._turn_of, lane[0]))
                if outage:
                    lane[0].state.note_attempt(outage)
                    return
            while message := self._peek(lane):
                if (
                    self._crash_detector
                    and message.state.can_run
                    and self._turn_of(message)
                    and not await self._crash_detector.begin(message)
                ):
                    self._waiting.remove(lane.popleft())
                    self._stop_group_if_failed(message, lane)
                    continue
                if (limit := self._turn_of(message)) is None:
                    self._invocation.log("warn", "the function is running out of time, so the remaining messages will be redelivered")
                    return
                await self._run_first(worker, lane, limit)
                if message.state.attempt and message.state.attempt.is_outage:
                    return
        finally:
            await worker.close()

    async def _run_first(self, worker: Worker, lane: deque[Message], limit: float) -> None:
        message, began = lane.popleft(), clock.now()
        self._waiting.remove(message)
        if message.state.can_run:
            self._turns.has_any_started |= not message.is_ignored
            with self._invocation.spans.around(message):
                attempt = await worker.attempt(message, limit, partial(self._next, lane, message, began))
            message.state.note_attempt(attempt)
            self._note_time(message, attempt, limit, began)
        await self._conclude(message)
        if self._crash_detector:
            await self._crash_detector.end(message)
        self._stop_group_if_failed(message, lane)

    def _stop_group_if_failed(self, message: Message, lane: deque[Message]) -> None:
        """What is behind it in its group must wait for it. In a retry it also waits for one that is parked again."""
        is_overtaken = self._parking and not self._parking.runs_due and message.place == "parked"
        if message.group is not None and not message.state.is_done and not is_overtaken:
            self._waiting.remove_lane(message)
            others = [it for it in lane if it.group != message.group]
            lane.clear()
            lane.extend(others)

    def _take(self) -> list[Message]:
        lane = self._lanes.popleft()
        # A single worker has all groups in one lane, so they still wait.
        if self._turns.workers > 1:
            self._waiting.remove_lane(lane[0])
        return lane

    def _peek(self, lane: deque[Message]) -> Message | None:
        if not lane and self._lanes:
            lane.extend(self._take())
        return lane[0] if lane else None

    def _next(self, lane: deque[Message], succeeded: Message, began: float) -> tuple[Message, float] | None:
        self._note_success(succeeded, began)
        message = self._peek(lane)
        return (
            (message, limit)
            if message and message.state.can_run and not self._crash_detector and (limit := self._turn_of(message))
            else None
        )

    def _turn_of(self, message: Message) -> float | None:
        return self._turns.turn(self._invocation.left, self._waiting.besides(message), message.receives)

    def _note_time(self, message: Message, attempt: Attempt, limit: float, began: float) -> None:
        turns = self._turns
        if attempt.was_stopped:
            turns.was_any_stopped = True
            if self._parking:
                self._parking.note_stop(message, limit, self._follows_sets or (turns.is_patient and turns.longest_success is not None))
        # claim.nothing() is no success, because it stores no key and so happens again at each delivery.
        elif attempt.error is None and attempt.stage not in ("known", "declined"):
            self._note_success(message, began)

    def _note_success(self, message: Message, began: float) -> None:
        if not message.is_ignored:
            self._turns.note_success(clock.now() - began)

    async def _conclude(self, message: Message) -> None:
        if message.state.is_done:
            return
        self._unconfirmed.append(message)
        if self._confirms_each or (self._form.confirms_after_stop and _was_stopped(message)) or len(self._unconfirmed) >= UNCONFIRMED_MAX:
            unconfirmed, self._unconfirmed = self._unconfirmed, []
            await self._form.confirm_commits(self._invocation, unconfirmed)
        if self._parking and message.row and not message.state.is_done:
            await self._parking.note_failures([message])


def _was_stopped(message: Message) -> bool:
    return message.state.attempt is not None and message.state.attempt.was_stopped
