"""Which messages share a transaction. tests/conformance/sets has the cases."""

from __future__ import annotations

import math
from collections import defaultdict

from ..batch.turns import SUSPECT, in_order
from ..record.messages import Message

# Sets get this many times smaller with each receive.
SMALLER = 4

# At this receive, the messages of any batch have long run alone.
RECEIVES_MAX = 20


def ties_of(message: Message) -> list[object]:
    """Its key and its group. Messages that share one of them run one after the other."""
    ties: list[object] = [(message.key.source, message.key.id)] if message.key else []
    return ties if message.group is None else [*ties, message.group]


def waves_of(messages: list[Message]) -> list[list[Message]]:
    """A message is in a later wave than all before it that share a tie. So no handler has to keep an order within a set."""
    waves: dict[int, list[Message]] = defaultdict(list)
    first_free: dict[object, int] = {}
    for message in messages:
        ties, wave = ties_of(message), 0
        for tie in ties:
            if tie in first_free:
                wave = max(wave, first_free[tie])
        for tie in ties:
            first_free[tie] = wave + 1
        waves[wave].append(message)
    return [*waves.values()]


def sets_of(wave: list[Message]) -> list[list[Message]]:
    """New messages are one set. Those that were received before run apart from them, because one of them may never end."""
    by_receives: dict[int, list[Message]] = defaultdict(list)
    for message in wave:
        by_receives[message.receives].append(message)
    if [*by_receives] == [1]:
        return [wave]
    # Other sources than SQS count no receives, so the records of a wave share the highest count that we know.
    if wave and wave[0].item:
        by_receives = {max(by_receives): wave}
    places = {id(it): place for place, it in enumerate(wave)}
    sets = []
    for receives, alike in sorted(by_receives.items()):
        size = math.ceil(len(wave) / SMALLER ** (min(receives, RECEIVES_MAX) - 1))
        # Suspects change their order. Otherwise the same messages would be with one that never ends each time.
        ordered = in_order(alike) if receives >= SUSPECT else alike
        sets += [sorted(ordered[at : at + size], key=lambda it: places[id(it)]) for at in range(0, len(ordered), size)]
    return sets
