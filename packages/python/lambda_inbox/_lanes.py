"""Runs the messages of a batch: their order, and their share of the time."""

from __future__ import annotations

import time
from collections import deque
from functools import partial

from ._invocation import RESERVE, Invocation, Worker
from ._messages import Message, _is_suspect, _place
from ._parking import Parking, is_hopeless
from ._postgres import _settle

# An equal part is at least the function's time divided by this. Otherwise no message of a large batch could finish.
TURNS_MAX = 100

# A handler that is stopped has failed only if it had the function's time divided by this. Otherwise no record is parked for it.
TURNS_FAIR = 10

# The same for a record that is due, which one failure parks again. The first to start gets more, unless it starts late.
TURNS_FAIR_IF_DUE = 3

# We ask the table after this many messages, so that the last question fits into the reserve.
UNSETTLED_MAX = 500


def _share(left: float, waiting: int, total: float) -> float:
    """While others wait, a message may take half of the time that is left, or more if enough remains for them."""
    return max(left / 2, left - waiting * max(total / 10, RESERVE))


class Lanes:
    """The messages of a lane run one after the other. `were_due` if they are from the table of parked records."""

    def __init__(self, invocation: Invocation, messages: list[Message], parking: Parking | None, were_due: bool):
        self._invocation, self._messages, self._parking, self._were_due = invocation, messages, parking, were_due
        # An ordered source needs each outcome at once, because a group waits for it. So does one whose failures we must note.
        self._settles_each = parking is not None or any(message.group is not None for message in messages)
        self._unsettled: list[Message] = []
        self._lanes = _split(messages, invocation.settings.concurrency)
        self._waiting = sum(map(len, self._lanes))
        self._was_any_stopped, self._least_part = False, invocation.total / TURNS_MAX

    async def run(self) -> None:
        """Runs each message that is open, and finds out which have committed."""
        workers = min(self._invocation.settings.concurrency, len(self._lanes))
        if workers > 1:
            import asyncio

            for error in await asyncio.gather(*(self._work() for _ in range(workers)), return_exceptions=True):
                if error is not None:
                    raise error
        else:
            await self._work()
        if not self._settles_each:
            # A handler that was stopped may have committed since we asked.
            last = {id(it) for it in self._unsettled}
            await _settle(self._invocation, [it for it in self._messages if it.was_stopped or id(it) in last])

    async def _work(self) -> None:
        worker, lane = self._invocation.new_worker(), deque[Message]()
        try:
            while message := self._peek(lane):
                if (limit := self._limit_of(message)) <= 0:
                    self._invocation.log("error", "starts no more messages, and they come back, because its time is nearly up")
                    return
                await self._run_first(worker, lane, limit)
        finally:
            await worker.close()

    async def _run_first(self, worker: Worker, lane: deque[Message], limit: float) -> None:
        message, began = lane.popleft(), time.monotonic()
        self._waiting -= 1
        if _can_run(message):
            await worker.attempt(message, limit, partial(self._next, lane))
            self._note_time(message, limit, time.monotonic() - began)
        await self._conclude(message)
        # What is behind it in its group must wait for it.
        if message.is_open and message.group is not None:
            others = [it for it in lane if it.group != message.group]
            self._waiting -= len(lane) - len(others)
            lane.clear()
            lane.extend(others)

    def _peek(self, lane: deque[Message]) -> Message | None:
        if not lane and self._lanes:
            lane.extend(self._lanes.popleft())
        return lane[0] if lane else None

    def _next(self, lane: deque[Message]) -> tuple[Message, float] | None:
        message = self._peek(lane)
        return (message, limit) if message and _can_run(message) and (limit := self._limit_of(message)) > 0 else None

    def _limit_of(self, message: Message) -> float:
        """The time for a message that is still counted as waiting."""
        left, others = self._invocation.ends - RESERVE - time.monotonic(), self._waiting - 1
        limit = min(left, _share(left, others, self._invocation.total))
        # Messages that never end come back together, and a few halves use up any invocation. So suspects get equal parts.
        if self._was_any_stopped and _is_suspect(message):
            turns = -(-others // self._invocation.settings.concurrency) + 1
            return min(limit, max(left / turns, self._least_part))
        return limit

    def _note_time(self, message: Message, limit: float, took: float) -> None:
        total = self._invocation.total
        # A handler of exactly_once may have caught the exception that stopped it.
        if message.was_stopped or (took >= limit and not self._invocation.runs_transactions):
            self._was_any_stopped = message.was_stopped = True
            message.had_little_time = limit < ((total - RESERVE) / TURNS_FAIR_IF_DUE if self._were_due else total / TURNS_FAIR)
        elif message.error is None:
            self._least_part = max(self._least_part, 2 * took)

    async def _conclude(self, message: Message) -> None:
        if not message.done:
            self._unsettled.append(message)
        if len(self._unsettled) >= (1 if self._settles_each else UNSETTLED_MAX):
            unsettled, self._unsettled = self._unsettled, []
            await _settle(self._invocation, unsettled)
        if message.done:
            return
        if (self._parking or self._invocation.runs_transactions) and message.outcome != "mismatch" and is_hopeless(message):
            message.outcome = "poison"
        if self._parking and message.row:
            await self._parking.note([message])


def _split(messages: list[Message], concurrency: int) -> deque[list[Message]]:
    """If one message runs at a time, there is one lane in the order of the event."""
    is_ordered = any(message.group is not None for message in messages)
    lanes: dict[object, list[Message]] = {}
    for message in messages if is_ordered else sorted(messages, key=_place):
        if message.is_open:
            name = None if concurrency == 1 else id(message) if message.group is None else message.group
            lanes.setdefault(name, []).append(message)
    return deque(lanes.values())


def _can_run(message: Message) -> bool:
    """Poison and mismatches never reach a handler."""
    return message.outcome == "not_started"
