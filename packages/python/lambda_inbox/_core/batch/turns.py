"""The rule for time, on Postgres and on Redis: which messages start, in which order, and for how long.

crates/lambda-inbox/src/batch/turns.rs explains the rule, and tests/conformance/time has its test cases. All times are in seconds.
"""

from __future__ import annotations

import math
import random
from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from ..ground.deadline import RESERVE
from ..ground.log import Log
from ..outcome.verdict import WHY_POSTPONED
from ..record.messages import Message

# From this receive on, a message is a suspect: its handler may never end.
SUSPECT = 3

# After so many receives a message of SQS is overdue, except at each multiple of it.
OVERDUE_AFTER = 5

# A batch of overdue messages has one worker for so many.
OVERDUE_PER_WORKER = 10

# A turn is at least the function's time divided by this. Otherwise no message of a large batch could finish.
TURNS_MAX = 100


@dataclass
class Turns:
    """What one invocation has learned about its handlers. `total` is the invocation's time at its start."""

    total: float
    workers: int
    is_patient: bool
    longest_success: float | None = None
    has_any_started: bool = False
    was_any_stopped: bool = False
    # The duration of the longest call that a handler has made with `once`, whether or not it succeeded.
    longest_call: float | None = None

    def turn(self, left: float, waiting: int, receives: int) -> float | None:
        """How long a handler may run, or None if it must not start. `left` is what remains of the handlers' time."""
        whole, is_known = self.total - RESERVE, self.longest_success is not None
        least = max(2 * (self.longest_success or 0), self.total / TURNS_MAX)
        need = (least if is_known else whole / 2) if self.is_patient else self.total / TURNS_MAX
        if left <= 0 or (self.has_any_started and left < need):
            return None
        if not waiting or (self.is_patient and not is_known):
            return left
        ahead = math.ceil(waiting / self.workers)
        if self.is_patient and not self.was_any_stopped:
            turn = max(whole / 2, left - ahead * least - self.total / 10)
        else:
            turn = max(left / 2, left - waiting * max(self.total / 10, 1))
            if self.was_any_stopped and receives >= SUSPECT:
                turn = min(turn, left / (ahead + 1))
        turn = max(turn, least)
        return left if left - turn < need else turn

    def note_success(self, took: float) -> None:
        self.longest_success = max(self.longest_success or 0, took)

    def may_start_call(self, left: float, used_before_handler: float) -> bool:
        """Whether a handler may start a call with `once`. If time runs out during a call, its outcome is unknown.

        Until a call has been measured, it needs as much time as was used before its handler started, because the handler would otherwise
        have more than twice the time at the start of a later invocation."""
        need = used_before_handler if self.longest_call is None else 2 * self.longest_call
        return left > 0 and left >= max(need, self.total / TURNS_MAX)

    def note_call(self, took: float) -> None:
        self.longest_call = max(self.longest_call or 0, took)


def is_patient(messages: list[Message], rolls_back: bool) -> bool:
    """`rolls_back` says whether a stop takes the handler's work back, as on Postgres. Other sources than SQS are patient from the third
    try on, because a third stop can park a record."""
    highest = max((it.receives for it in messages), default=1)
    return highest >= SUSPECT if messages and messages[0].item else not rolls_back or _is_overdue(highest)


def at_once(messages: list[Message], concurrency: int) -> int:
    """How many messages may run at once. A message never finishes beside one that blocks the thread or ends the process, so there
    are fewer if most are overdue."""
    overdue = sum(not it.item and _is_overdue(it.receives) for it in messages)
    return min(concurrency, math.ceil(len(messages) / OVERDUE_PER_WORKER)) if 2 * overdue > len(messages) else concurrency


def _is_overdue(receives: int) -> bool:
    return receives > OVERDUE_AFTER and receives % OVERDUE_AFTER != 0


def lanes_of(messages: list[Message]) -> list[list[Message]]:
    """A lane is a group, or a message without one. The lanes are in the order in which they start.

    SQS may shuffle a batch. So some receives go by id and the next ones backwards, which puts each lane ahead of a blocker once.
    """
    lanes: dict[object, list[Message]] = {}
    for message in messages:
        lanes.setdefault(_lane(message), []).append(message)
    at: dict[int, list[list[Message]]] = defaultdict(list)
    for lane in lanes.values():
        at[max(it.receives for it in lane)].append(lane)

    def by_id(*counts: int) -> list[list[Message]]:
        return sorted((lane for count in counts for lane in at.pop(count, [])), key=lambda lane: str(lane[-1].record["messageId"]))

    placed = at.pop(2, [])[::-1] + at.pop(1, []) + at.pop(3, [])[::-1] + by_id(6, 7) + by_id(8, 9)[::-1]
    others = [lane for alike in at.values() for lane in alike]
    return placed + random.sample(others, len(others))


def in_order(messages: list[Message]) -> list[Message]:
    """The order for a single worker."""
    return messages if all(it.receives == 1 for it in messages) else [it for lane in lanes_of(messages) for it in lane]


def postpone(messages: list[Message], log: Log) -> None:
    """For SQS, before any handler runs. Marks the messages that must not start, so that finished ones are acknowledged first.

    Even receives hold nobody, because a program that fails its invocation for any open message would otherwise never run them.
    """
    highest = max((it.receives for it in _beginnings(messages, lambda it: it.state.is_done) if not it.state.is_mismatch), default=0)
    if highest < SUSPECT or highest % 2 == 0:
        return
    postponed = [it for it in messages if it.state.can_run and it.receives > 1]
    for message in postponed:
        message.state.postpone()
    if postponed:
        log("warn", f"postponed {len(postponed)} redelivered message(s), {WHY_POSTPONED}")


class Waiting:
    """The messages that wait for a worker."""

    def __init__(self, messages: list[Message], can_run: Callable[[Message], bool]):
        self._lanes: dict[object, set[int]] = {}
        for message in _beginnings(messages, can_run):
            self._lanes.setdefault(_lane(message), set()).add(id(message))
        self._count = sum(map(len, self._lanes.values()))

    def besides(self, message: Message) -> int:
        """How many wait in other lanes. Its own group gains nothing if a message is stopped."""
        return self._count - len(self._lanes.get(_lane(message), ()))

    def remove(self, message: Message) -> None:
        if id(message) in (lane := self._lanes.get(_lane(message), set())):
            lane.remove(id(message))
            self._count -= 1

    def remove_lane(self, message: Message) -> None:
        self._count -= len(self._lanes.pop(_lane(message), ()))


def _beginnings(messages: list[Message], passes: Callable[[Message], bool]) -> Iterable[Message]:
    """Of each lane, the messages before the first that does not pass."""
    ended = set()
    for message in messages:
        if not passes(message):
            ended.add(_lane(message))
        elif _lane(message) not in ended:
            yield message


def _lane(message: Message) -> object:
    return id(message) if message.group is None else message.group
