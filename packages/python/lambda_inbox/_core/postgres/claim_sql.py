"""The queries about keys."""

from __future__ import annotations

import re
from functools import lru_cache

from ..ground.sql import _literal, _schema, from_hex
from ..key.key import Key, is_storable
from ..record.messages import Message
from ..record.released_keys import FormerKey
from ..settings import Settings

# The SQLSTATE with which prove_without_calls refuses a COMMIT.
SKIPPED_CALL = "LI001"

MILLISECONDS = re.compile(r"[0-9]{1,14}")

# For a consumer's name and a key's source, which most messages share.
_repeated_literal = lru_cache(32)(_literal)


def claim_message_sql(
    settings: Settings, message: Message, seconds_left: float, wait_ms: int, *, caller_began: bool, caller_commits: bool = False
) -> str:
    """An expression for the transaction's id, or NULL for a duplicate. It also makes the COMMIT check for late locks: see watch_locks.

    `caller_began` says that other code has begun the transaction, and so may have taken locks before the snapshot."""
    claim = _claim_call(settings.consumer, message, seconds_left, wait_ms, caller_commits)
    return claim if settings.allows_late_locks else f"CASE WHEN {_schema()}.watch_locks({caller_began}) THEN {claim} END"


def _claim_call(consumer: str, message: Message, seconds_left: float, wait_ms: int, caller_commits: bool) -> str:
    if message.claim_sql:
        return message.claim_sql(seconds_left, wait_ms)
    assert message.key, "a message without a key is never claimed"
    delivery = _delivery_values(message.key, str(message.record["messageId"]), seconds_left)
    rest = f"'{wait_ms} ms', '{'ignored' if message.is_ignored else 'processed'}', {caller_commits}"
    # publish() makes lasting ids only after a claim with a fingerprint. No language compares one of version 0.
    fingerprint = "00" * 33 if message.needs_no_hash else message.fingerprint
    return f"{_schema()}.claim_message({_key_values(consumer, message.key)}, {from_hex(fingerprint)}, {delivery}, {rest})"


def prove_sql(transaction_id: str, looks_for_writes: bool) -> str:
    """The id is SQL."""
    return f"SELECT {_schema()}.prove({transaction_id}, {looks_for_writes})"


def prove_without_calls_sql(transaction_id: str, looks_for_writes: bool, consumer: str, key: Key) -> str:
    """Also fails with SKIPPED_CALL if the message has made a call of `once`."""
    return f"SELECT {_schema()}.prove_without_calls({transaction_id}, {looks_for_writes}, {_caller_values(consumer, key)})"


def mark_skipped_calls_sql(run_id: str, consumer: str, key: Key) -> str:
    return f"SELECT {_schema()}.mark_skipped_calls({_caller_values(consumer, key)}, {run_id})"


def _caller_values(consumer: str, key: Key) -> str:
    return f"{_repeated_literal(consumer)}, {_repeated_literal(key.source)}, {_literal(key.id)}"


def cancel_sql(transaction_id: str) -> str:
    """Cancels the query that runs in a transaction. The id is SQL."""
    sessions = f"pg_stat_activity WHERE backend_xid = xid(CAST({transaction_id} AS xid8))"
    return f"SELECT CAST(count(pg_cancel_backend(pid)) AS text) FROM {sessions}"


def answer_sql(consumer: str, key: Key | FormerKey, fingerprint: str | None) -> str:
    """SQL that answers "new", "duplicate" or "mismatch". A former key can lead to the row of today's key, so it compares bodies too."""
    if isinstance(key, Key) or key.deliveries is None:
        return f"{_schema()}.look_up({_key_values(consumer, key)}, {from_hex(fingerprint)})"
    # The sub-select keeps the planner on the primary key, also if its statistics lack this consumer.
    has_committed = (
        f"EXISTS (SELECT FROM {_schema()}.inbox WHERE consumer = (SELECT {_literal(consumer)}) "
        f"AND source = {_literal(key.source)} AND message_id = {_schema()}.stored_id({_literal(key.id)}) "
        f"AND coalesce(transport_message_id, message_id) IN ({', '.join(map(_literal, key.deliveries))}))"
    )
    return f"CASE WHEN {has_committed} THEN 'duplicate' ELSE 'new' END"


def answers_sql(answers: list[str]) -> str:
    """Answers with the first letter of each."""
    rows = ", ".join(f"({position}, {answer})" for position, answer in enumerate(answers))
    return f"SELECT string_agg(left(answer, 1), '' ORDER BY position) FROM (VALUES {rows}) AS message (position, answer)"


def _key_values(consumer: str, key: Key | FormerKey) -> str:
    return f"{_repeated_literal(consumer)}, {_literal(key.id)}, {_repeated_literal(key.source)}"


def _delivery_values(key: Key, delivery: str, seconds_left: float) -> str:
    sent_at = f"to_timestamp('{key.sent_at}e-3')" if MILLISECONDS.fullmatch(key.sent_at) else "NULL"
    return f"{sent_at}, {_literal(delivery) if is_storable(delivery) else 'NULL'}, '{round(1000 * seconds_left)} ms'"
