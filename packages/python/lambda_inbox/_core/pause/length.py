"""How long each failed message should wait. All times are in seconds."""

from __future__ import annotations

import math
import random
import time
from typing import Any, Literal, NamedTuple, Union

# How many times longer each pause is than the one before. The first is the queue's visibility timeout.
FACTOR = 4

# A pause is shorter by up to this part, so that messages that failed together do not all come back at once.
SPREAD = 0.25

# SQS counts its limit of 12 hours from when the message was received, so we keep an hour for that.
PAUSE_MAX = 11 * 3600

# From this receive on, a FIFO message gets no backoff. Our FIFO queues allow up to 1,000 receives, so longer delays would keep a failing
# message from reaching the DLQ within a week.
BACKOFF_RECEIVES_FIFO = 22

# Backoff lets a FIFO message reach the DLQ by this age, because it blocks its group until then.
FIFO_AGE_MAX = 6 * 86400

# Seconds that the handler asked for, or longer each time, or None for the queue's timeout.
Wish = Union[float, Literal["later"], None]


class Rules(NamedTuple):
    timeout: int
    retention: int
    # It is None if the queue has no dead-letter queue.
    receives_max: int | None


class Failed(NamedTuple):
    receipt: str
    group: str | None
    wish: Wish
    # How often it was received before.
    earlier: int
    age: float
    # A mismatch counts as poison.
    is_poison: bool

    @property
    def needs_pause(self) -> bool:
        """Most often it does not: the first pause is the queue's own timeout."""
        return self.earlier > 0 if self.wish == "later" else self.wish is not None


def failed_of(record: dict[str, Any], group: str | None, wish: Wish, is_poison: bool = False) -> Failed:
    attributes = record.get("attributes") or {}
    receives, sent = str(attributes.get("ApproximateReceiveCount")), str(attributes.get("SentTimestamp"))
    earlier = int(receives) - 1 if receives.isdecimal() else 0
    age = time.time() - int(sent) / 1000 if sent.isdecimal() else 0
    if group is not None and earlier + 1 >= BACKOFF_RECEIVES_FIFO:
        wish = None
    return Failed(record["receiptHandle"], group, wish, max(earlier, 0), max(age, 0), is_poison)


def pauses(failed: list[Failed], queue: Rules, backoff_max: float | None, poison_delay: int | None = None) -> list[tuple[str, int]]:
    """Receipts, and how long to hide each message. Leaves out those for which the queue's own timeout is right.

    SQS delivers no later message of a FIFO group while an earlier one is hidden. So all messages of a group wait as long as the
    first one that failed. The exception is a poison message, which is retried alone after `poison_delay`, so that the rest of its
    group does not use up its receives. Without `backoff_max`, backoff is disabled.
    """
    of_groups: dict[object, float | None] = {}
    found = []
    for message in failed:
        # On a standard queue, each message is a group of its own.
        group = object() if message.group is None else message.group
        if group in of_groups:
            pause = of_groups[group]
        # Without a dead-letter queue, the message would be retried at this rate until it expires.
        elif message.is_poison and poison_delay and queue.receives_max:
            of_groups[group] = None
            pause = min(poison_delay, queue.timeout)
        else:
            pause = of_groups[group] = _pause_of(message, queue, backoff_max) if backoff_max else None
        if pause is not None:
            found.append((message.receipt, math.ceil(pause)))
    return found


def _pause_of(message: Failed, queue: Rules, limit: float) -> float | None:
    if not message.needs_pause:
        return None
    grown = min(queue.timeout * FACTOR ** min(message.earlier, 16), limit) * (1 - SPREAD * random.random())
    # A shorter pause than the queue's own would turn messages into dead letters sooner.
    wanted = message.wish if isinstance(message.wish, (int, float)) else max(grown, queue.timeout)
    return min(wanted, _longest(message, queue), PAUSE_MAX)


def _longest(message: Failed, queue: Rules) -> float:
    """SQS deletes a message at the end of the queue's retention, without a word. So a pause must leave time for the receives that
    make it a dead letter. We keep the last quarter of the retention for people, because a dead letter of a standard queue keeps its age.
    """
    if not queue.receives_max:
        return PAUSE_MAX
    needed = queue.timeout * max(queue.receives_max - message.earlier, 0)
    # A message that is old at its first failure still gets pauses: together a quarter of the time that it has.
    share = (queue.retention - message.age) / 4 / queue.receives_max
    age_max = min(queue.retention * 3 / 4, math.inf if message.group is None else FIFO_AGE_MAX)
    return max(age_max - message.age - needed, share, queue.timeout)
