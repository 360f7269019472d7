"""The queries about keys. Their values are in their text, because each driver has other placeholders."""

from __future__ import annotations

import os
import re

from ._former import FormerKey
from ._key import Key, is_storable


def claim_sql(consumer: str, key: Key, delivery: str, seconds_left: float) -> str:
    values = ", ".join(map(_literal, [consumer, key.id, key.source]))
    sent_at = f"to_timestamp({key.sent_at} / 1000.0)" if re.fullmatch(r"[0-9]{1,14}", key.sent_at) else "NULL"
    by = _literal(delivery) if is_storable(delivery) else "NULL"
    left = f"'{round(1000 * seconds_left)} ms'"
    return f"SELECT CAST({_schema()}.claim({values}, {sent_at}, {by}, {left}) AS text)"


def committed_sql(consumer: str, keys: list[Key | FormerKey]) -> str:
    """Answers with a digit for each key: 1 if it has committed."""
    rows = ", ".join(f"({position}, {_has_committed(consumer, key)})" for position, key in enumerate(keys))
    return (
        "SELECT string_agg(CAST(CAST(done AS int) AS text), '' ORDER BY position) "
        f"FROM (VALUES {rows}) AS message (position, done)"
    )


def _has_committed(consumer: str, key: Key | FormerKey) -> str:
    """SQL for whether a key has committed, and if it has `deliveries`, by one of them."""
    if isinstance(key, Key) or key.deliveries is None:
        return f"{_schema()}.has_committed({_literal(consumer)}, {_literal(key.id)}, {_literal(key.source)})"
    # The sub-select keeps the planner on the primary key, also if its statistics lack this consumer.
    return (
        f"EXISTS (SELECT FROM {_schema()}.inbox WHERE consumer = (SELECT {_literal(consumer)}) "
        f"AND source = {_literal(key.source)} AND message_id = {_schema()}.stored_id({_literal(key.id)}) "
        f"AND coalesce(transport_message_id, message_id) IN ({', '.join(map(_literal, key.deliveries))}))"
    )


def _literal(text: str) -> str:
    """A text for SQL. All that a database or a driver could take for something else is an escape."""
    return "E'" + re.sub(r"[^A-Za-z0-9_ ./-]", lambda found: f"\\U{ord(found[0]):08x}", text) + "'"


def _schema() -> str:
    name = os.environ.get("LAMBDA_INBOX_SCHEMA") or "lambda_inbox"
    return '"' + name.replace('"', '""') + '"'
