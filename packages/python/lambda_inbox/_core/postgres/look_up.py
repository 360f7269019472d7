"""Asks the inbox which messages have committed, and whether with the same body."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from ..batch.invocation import Invocation, note_mismatch
from ..batch.report import _count
from ..ground.driver import _execute, _first, _roll_back
from ..ground.errors import FIX, Outage, Unusable, is_unstorable, name_the_fix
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
    answers = str(await query_with_retry(invocation, sql, query=query))
    if len(answers) != len(questions) or answers.strip("ndm"):
        raise TypeError("`query` must return the query's result")
    for (message, _), answer in zip(questions, answers):
        # The first key that is known decides, and the message's own key is asked first.
        if answer == "n" or message.state.is_done or message.state.is_mismatch:
            continue
        if answer == "m":
            note_mismatch(invocation, message)
        else:
            message.state.note_key_found()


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
