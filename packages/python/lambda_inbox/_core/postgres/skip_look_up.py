"""Saves a busy function the round trip that looks a batch's keys up. Each claim finds a duplicate anyway, as it does after a race."""

from __future__ import annotations

import time
from weakref import WeakKeyDictionary

from ..batch.invocation import Invocation
from ..record.messages import Message
from ..settings import Settings

# After a longer pause the look-up is needed, because it finds a dead connection before that costs a message its turn. In seconds.
PAUSE_MAX = 5.0

# For each inbox, when its last batch ended, if all of its messages were new and have committed.
_ends: WeakKeyDictionary[Settings, float] = WeakKeyDictionary()


def note_batch(invocation: Invocation, messages: list[Message]) -> None:
    """A handler of exactly_once runs before its claim, so that form always looks up."""
    were_new = all(it.done and it.is_committing and not it.is_duplicate and it.error is None for it in messages)
    if invocation.runs_transactions and messages and were_new:
        # The wall clock goes on while the environment is frozen.
        _ends[invocation.settings] = time.time()


def continues_streak(invocation: Invocation, messages: list[Message]) -> bool:
    """Whether this batch is probably as new as the last. It ends the streak, until `note_batch`."""
    is_recent = time.time() - _ends.pop(invocation.settings, float("-inf")) < PAUSE_MAX
    # In a group, a claim that gets no answer would hold up all messages behind it.
    return is_recent and all(not it.item and it.group is None and it.outcome == "not_started" and it.receives == 1 for it in messages)
