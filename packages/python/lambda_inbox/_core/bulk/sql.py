"""The queries about a set of messages. migrations/02_sets.sql has the functions."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from ..ground.sql import _literal, _schema, jsonb
from ..key.key import is_storable
from ..record.messages import Message


def claim_of(consumer: str, members: Sequence[Message], wait_max_ms: int) -> Callable[[float, int], str]:
    """The `claim_sql` of a message that stands for this set."""

    def claim_sql(seconds_left: float, wait_ms: int) -> str:
        return f"{_schema()}.claim_set({set_values(consumer, members)}, '{round(1000 * seconds_left)} ms', '{min(wait_ms, wait_max_ms)} ms')"

    return claim_sql


def look_up_sql(consumer: str, members: Sequence[Message]) -> str:
    return f"SELECT {_schema()}.look_up_set({set_values(consumer, members)})"


def set_values(consumer: str, members: Sequence[Message]) -> str:
    """The first two arguments of each function."""
    return f"{_literal(consumer)}, {jsonb([_row(it) for it in members])}"


def _row(message: Message) -> tuple[str | None, ...]:
    key, delivery = message.key, str(message.record["messageId"])
    assert key, "a message without a key is in no set"
    sent_at = key.sent_at if key.sent_at.isascii() and key.sent_at.isdecimal() and len(key.sent_at) <= 14 else None
    return key.id, key.source, message.fingerprint, sent_at, delivery if delivery != key.id and is_storable(delivery) else None
