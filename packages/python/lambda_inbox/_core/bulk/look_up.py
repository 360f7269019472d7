"""Asks the inbox which messages of a set have committed."""

from __future__ import annotations

from ..batch.invocation import Invocation
from ..key.key import is_plain
from ..postgres.look_up import find_duplicates, note_answers
from ..record.messages import Message
from ..record.released_keys import former_keys
from .sql import look_up_sql


async def find_duplicates_in_bulk(invocation: Invocation, messages: list[Message], are_probably_new: bool) -> None:
    """Finds the messages that have committed before this batch. If all are probably new, their claim does that."""
    unfinished = [it for it in messages if it.is_open]
    keyed = [it for it in unfinished if it.key]
    are_new = are_probably_new and len(keyed) > 1
    if any(former_keys(it, invocation.settings.reading) for it in unfinished) or not (are_new or all(map(has_a_plain_key, keyed))):
        await find_duplicates(invocation, messages)
    elif keyed and not are_new:
        await look_up(invocation, keyed)


async def look_up(invocation: Invocation, members: list[Message]) -> None:
    """Marks each mismatch, and each message that has committed."""
    await note_answers(invocation, [(it, it.key) for it in members if it.key], look_up_sql(invocation.consumer, members))


def has_a_plain_key(message: Message) -> bool:
    """If the database's encoding lacks a character of one message, it refuses the whole question."""
    return bool(message.key and is_plain(f"{message.key.source}{message.key.id}{message.record['messageId']}"))
