"""Asks the inbox which messages have committed, and whether with the same body."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from ..batch.invocation import Invocation, note_mismatch
from ..batch.report import _count
from ..ground.driver import _execute, _first, _roll_back
from ..ground.errors import FIX, Outage, Unusable, is_unstorable, name_the_fix
from ..ground.sql import _literal, _schema, jsonb
from ..key.key import Key, is_plain
from ..record.messages import Message
from ..record.released_keys import FormerKey, former_keys
from .claim_sql import answer_sql, answers_sql


async def confirm_commits(invocation: Invocation, messages: list[Message]) -> None:
    """Asks, outside of any transaction, about the messages that have run and are not proven to have committed."""
    for message in messages:
        message.state.accept_if_declined()
    # If the database's encoding lacks a character of a key, it refuses the question, and so only the claim may find out.
    asked = [(it, it.key) for it in messages if it.state.is_unproven and it.key and (it.state.is_past_claim or _is_plain(it.key))]
    try:
        await _ask(invocation, [*asked], invocation.query)
    except Outage as error:
        # What is proven stays done.
        invocation.log("error", "the inbox cannot ask the database which messages have committed", {"reason": str(error)})
        for message, _ in asked:
            message.state.note_doubt()


async def find_duplicates(invocation: Invocation, messages: list[Message], are_probably_new: bool = False) -> None:
    """Finds the messages that have committed before this batch, under their key or under one that an earlier release gave them."""

    async def tolerant(sql: str) -> Any:
        try:
            return await _execute(invocation.query, sql)
        except Exception as error:
            if not is_unstorable(error):
                raise
            # If the database's encoding lacks a character of the key, nobody has stored it.
            # Without autocommit the transaction has failed. It is chained because psycopg2 would not notice its end, and begin
            # no other. With autocommit there is none, and this is refused.
            with suppress(Exception):
                await _execute(invocation.query, "ROLLBACK AND CHAIN")
            return "n"

    together: list[tuple[Message, Key | FormerKey]] = [(m, m.key) for m in messages if m.is_open and m.key and _is_plain(m.key)]
    singly: list[tuple[Message, Key | FormerKey]] = []
    for message in messages:
        for key in former_keys(message, invocation.settings.reading) if message.is_open else []:
            is_ascii = all(it.isascii() for it in (key.source, key.id, *(key.deliveries or [])))
            (together if is_ascii else singly).append((message, key))
    # No claim finds a former key.
    if are_probably_new and not singly and all(key is it.key for it, key in together):
        return
    await _ask(invocation, together, invocation.query)
    for message, former in singly:
        if message.is_open:
            await _ask(invocation, [(message, former)], tolerant)


def _is_plain(key: Key) -> bool:
    return is_plain(key.source + key.id)


async def _ask(invocation: Invocation, questions: list[tuple[Message, Key | FormerKey]], query: Any) -> None:
    """Asks for all keys in one query. Notes each key that is found, and each mismatch."""
    if not questions:
        return
    sql = answers_sql([answer_sql(invocation.consumer, key, it.fingerprint) for it, key in questions])
    await note_answers(invocation, questions, sql, query)


async def note_answers(invocation: Invocation, questions: Sequence[tuple[Message, Key | FormerKey]], sql: str, query: Any = None) -> None:
    """Runs a query that returns a letter for each question, and notes the answers. In the same round trip, the SQL function
    `refuse_duplicates` checks that no other function has committed the keys that it finds."""
    if any(may_share_key(it) for it, _ in questions) and (reader := reader_sql(invocation, questions[0][0])):
        rows = [(key.id, key.source, _delivery_of(it)) if may_share_key(it) else () for it, key in questions]
        sql = f"SELECT {_schema()}.refuse_duplicates({reader}, {jsonb(rows)}, ({sql}))"
    answers, _, why = str(await query_with_retry(invocation, sql, query=query) or "").partition(" ")
    if len(answers) != len(questions) or answers.strip("ndms"):
        raise TypeError("`query` must return the query's result")
    for (message, _), answer in zip(questions, answers):
        state = message.state
        # The first key that is known decides, and the message's own key is asked first.
        if answer == "n" or state.is_done or state.is_mismatch or state.is_refused:
            continue
        if answer == "m":
            note_mismatch(invocation, message)
        elif answer == "s":
            state.note_refusal(why)
        else:
            state.note_key_found()


def _delivery_of(message: Message) -> str | None:
    """A character that the database's encoding lacks would fail the whole query."""
    delivery = str(message.record["messageId"])
    return delivery if is_plain(delivery) else None


def may_share_key(message: Message) -> bool:
    """Whether this is an SQS message whose key can also reach another function through another queue, which a MessageId cannot. Stream
    records are excluded, because all functions see the same record id, so a key's row does not tell which of them wrote it."""
    return bool(message.key and message.key.source != "sqs" and not message.item and not message.is_ignored)


def reader_sql(invocation: Invocation, message: Message) -> str | None:
    """The consumer, the function and the queue as SQL arguments, or None if one of them has no name, as in a test.

    Under `sam local`, the names of the function and the queue are made up. If they were recorded, the deployed function would take the
    local run for another function, and refuse its own duplicates."""
    if os.environ.get("AWS_SAM_LOCAL") == "true":
        return None
    # A self-managed Kafka has no ARN.
    queue = str(message.record.get("eventSourceARN") or (message.item.source if message.item else ""))
    names = [invocation.consumer, os.environ.get("AWS_LAMBDA_FUNCTION_NAME", ""), queue]
    return ", ".join(map(_literal, names)) if all(names) else None


def count_outage(invocation: Invocation) -> None:
    if not invocation.has_counted_outage:
        invocation.has_counted_outage = True
        _count(invocation.consumer, ["outages"])


async def query_with_retry(invocation: Invocation, sql: str, fix: str = FIX, query: Any = None) -> Any:
    """The first value of a query. Asks twice, because the connection may have died."""
    query = query or invocation.query
    try:
        return await _first(await _execute(query, sql))
    except Unusable:
        raise
    except Exception:  # noqa: BLE001 - each driver has its own errors
        await _roll_back(query)
        try:
            return await _first(await _execute(query, sql))
        except Exception as error:  # noqa: BLE001 - the form raises
            name_the_fix(error, fix)
            count_outage(invocation)
            invocation.form.give_up(invocation, error)
