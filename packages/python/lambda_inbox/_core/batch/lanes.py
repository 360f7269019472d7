"""Runs the messages of a batch: each in its lane, and for as long as the rule for time allows."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Protocol

from ..ground.errors import is_unstorable, real_error
from ..record.messages import Message
from ..source.item import Permanent
from .invocation import RESERVE, Invocation, Worker
from .turns import Turns, Waiting, at_once, in_order, is_patient, lanes_of

# A handler that is stopped has failed only if it had the function's time divided by this. Otherwise no record is parked for it.
TURNS_FAIR = 10

# The same for a record that is due, which one failure parks again. The first to start gets more, unless it starts late.
TURNS_FAIR_IF_DUE = 3

# A stored record that is stopped has failed only if it had this part of the handlers' time.
MOST = 0.8

# We ask the table after this many messages, so that the last question fits into the reserve.
UNSETTLED_MAX = 500


class Parking(Protocol):
    async def note_failures(self, messages: list[Message]) -> None: ...


class Starts(Protocol):
    is_watched: bool

    async def begin(self, message: Message) -> bool: ...
    async def end(self, message: Message) -> None: ...


class Lanes:
    """The messages of a lane run one after the other. `were_due` if they are from the table of parked records."""

    def __init__(
        self,
        invocation: Invocation,
        messages: list[Message],
        parking: Parking | None,
        starts: Starts | None,
        were_due: bool,
        settle: Callable[[Invocation, list[Message]], Awaitable[None]] | None,
    ):
        self._ask_table = settle
        self._invocation, self._messages, self._parking, self._were_due = invocation, messages, parking, were_due
        self._watch = starts if starts and starts.is_watched else None
        # An ordered source needs each outcome at once, because a group waits for it. So does one whose failures we must note.
        self._settles_each = parking is not None or any(message.group is not None for message in messages)
        self._unsettled: list[Message] = []
        unfinished = [message for message in messages if message.is_open and not message.is_behind]
        workers = 1 if self._watch else at_once(unfinished, invocation.settings.concurrency)
        self._lanes = deque(lanes_of(unfinished) if workers > 1 else [in_order(unfinished)])
        self._waiting = Waiting(unfinished, _can_run)
        self._turns = Turns(invocation.total, workers, is_patient(unfinished, rolls_back=True))
        self._follows_sets = False

    async def run(self, follows_sets: bool = False) -> None:
        """Runs each message that is open, and finds out which have committed. `follows_sets` if a bulk handler has had part of the time."""
        self._follows_sets = self._turns.has_any_started = follows_sets
        # Each worker has its first lane before any starts, so that those lanes do not count as waiting.
        firsts = [deque(self._take()) for _ in range(min(self._turns.workers, len(self._lanes)))]
        if len(firsts) > 1:
            import asyncio

            for error in await asyncio.gather(*map(self._work, firsts), return_exceptions=True):
                if error is not None:
                    raise error
        elif firsts:
            await self._work(firsts[0])
        if not self._settles_each:
            # A handler that was stopped may have committed since we asked.
            last = {id(it) for it in self._unsettled}
            await self._settle([it for it in self._messages if it.was_stopped or id(it) in last])

    async def _settle(self, messages: list[Message]) -> None:
        # On DynamoDB, the answer to a write says all that we can know.
        if self._ask_table:
            await self._ask_table(self._invocation, messages)

    async def _work(self, lane: deque[Message]) -> None:
        worker = self._invocation.new_worker()
        try:
            while message := self._peek(lane):
                if self._watch and _can_run(message) and self._turn_of(message) and not await self._watch.begin(message):
                    self._waiting.remove(lane.popleft())
                    self._stop_group_if_failed(message, lane)
                    continue
                if (limit := self._turn_of(message)) is None:
                    self._invocation.log("warn", "starts no more messages, and they come back, because too little time is left")
                    return
                await self._run_first(worker, lane, limit)
        finally:
            await worker.close()

    async def _run_first(self, worker: Worker, lane: deque[Message], limit: float) -> None:
        message, began = lane.popleft(), time.monotonic()
        self._waiting.remove(message)
        if _can_run(message):
            self._turns.has_any_started |= not message.is_ignored
            await worker.attempt(message, limit, partial(self._next, lane, message, began))
            self._note_time(message, limit, began)
        await self._conclude(message)
        if self._watch:
            await self._watch.end(message)
        self._stop_group_if_failed(message, lane)

    def _stop_group_if_failed(self, message: Message, lane: deque[Message]) -> None:
        """What is behind it in its group must wait for it. In a retry it also waits for one that is parked again."""
        if message.group is not None and not message.done and (self._were_due or not message.is_parked):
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
        return (message, limit) if message and _can_run(message) and not self._watch and (limit := self._turn_of(message)) else None

    def _turn_of(self, message: Message) -> float | None:
        return self._turns.turn(self._invocation.left, self._waiting.besides(message), message.receives)

    def _note_time(self, message: Message, limit: float, began: float) -> None:
        total = self._invocation.total
        if message.was_stopped:
            self._turns.was_any_stopped = True
            message.had_little_time = limit < ((total - RESERVE) / TURNS_FAIR_IF_DUE if self._were_due else total / TURNS_FAIR)
            message.was_cut_short = self._were_due and limit < (total - RESERVE) * MOST
            # It may be merely slow, and a later delivery gives it all the time.
            message.had_little_time |= self._follows_sets or (self._turns.is_patient and self._turns.longest_success is not None)
        elif message.error is None:
            self._note_success(message, began)

    def _note_success(self, message: Message, began: float) -> None:
        # claim.nothing() is no success, because it stores no key and so happens again at each delivery.
        if not message.is_duplicate and not message.is_ignored and message.outcome != "ignored":
            self._turns.note_success(time.monotonic() - began)

    async def _conclude(self, message: Message) -> None:
        if not message.done:
            self._unsettled.append(message)
        # After a stop, exactly_once may have to close the only connection. So we first ask what has committed.
        is_urgent = self._settles_each or (message.was_stopped and not self._invocation.runs_transactions)
        if len(self._unsettled) >= (1 if is_urgent else UNSETTLED_MAX):
            unsettled, self._unsettled = self._unsettled, []
            await self._settle(unsettled)
        if message.done:
            return
        if (self._parking or self._invocation.runs_transactions) and message.outcome != "mismatch" and is_hopeless(message):
            message.outcome = "poison"
        if self._parking and message.row:
            await self._parking.note_failures([message])


def _can_run(message: Message) -> bool:
    """Poison, mismatches and held messages never reach a handler."""
    return message.outcome == "not_started" and not message.is_held


def is_hopeless(message: Message) -> bool:
    """Whether a record that has run can never succeed: its handler says so, or the database cannot store its key."""
    return message.error is not None and (isinstance(real_error(message.error), Permanent) or is_unstorable(message.claim_error))
