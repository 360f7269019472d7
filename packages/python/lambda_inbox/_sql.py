"""The two queries. Their values are in their text, because each driver has other placeholders."""

import os
import re

from ._key import Key


def claim_sql(consumer: str, key: Key, delivery: str, seconds_left: float) -> str:
    values = ", ".join(map(_literal, [consumer, key.id, key.source]))
    sent_at = f"to_timestamp({key.sent_at} / 1000.0)" if re.fullmatch(r"[0-9]{1,14}", key.sent_at) else "NULL"
    left = f"'{round(1000 * seconds_left)} ms'"
    return f"SELECT CAST({_schema()}.claim({values}, {sent_at}, {_literal(delivery)}, {left}) AS text)"


def committed_sql(consumer: str, keys: list[Key]) -> str:
    """Answers with a digit for each key: 1 if it has committed."""
    rows = ", ".join(f"({position}, {_has_committed(consumer, key)})" for position, key in enumerate(keys))
    return (
        "SELECT string_agg(CAST(CAST(done AS int) AS text), '' ORDER BY position) "
        f"FROM (VALUES {rows}) AS message (position, done)"
    )


def _has_committed(consumer: str, key: Key) -> str:
    sql = f"{_schema()}.has_committed({_literal(consumer)}, {_literal(key.id)}, {_literal(key.source)})"
    if not key.nil or not key.deliveries:
        return sql
    # An earlier release may have stored the message under its all-zero id.
    # The sub-select keeps the planner on the primary key, also if its statistics lack this consumer.
    return (
        f"{sql} OR EXISTS (SELECT FROM {_schema()}.inbox WHERE consumer = (SELECT {_literal(consumer)}) "
        f"AND source = {_literal(key.nil.source)} AND message_id = {_schema()}.stored_id({_literal(key.nil.id)}) "
        f"AND transport_message_id IN ({', '.join(map(_literal, key.deliveries))}))"
    )


def _literal(text: str) -> str:
    """A text for SQL. All that a database or a driver could take for something else is an escape."""
    return "E'" + re.sub(r"[^A-Za-z0-9_ ./-]", lambda found: f"\\U{ord(found[0]):08x}", text) + "'"


def _schema() -> str:
    name = os.environ.get("LAMBDA_INBOX_SCHEMA") or "lambda_inbox"
    return '"' + name.replace('"', '""') + '"'
