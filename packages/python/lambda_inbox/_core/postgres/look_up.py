"""Asks the inbox which messages have committed, and whether with the same body."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from ..batch.invocation import Invocation, end_process
from ..batch.report import _count, _text
from ..batch.verdict import note_mismatch
from ..ground.driver import _execute, _first, _roll_back
from ..ground.errors import FIX, Outage, Unusable, first_line, is_unstorable, name_the_fix
from ..ground.sql import WHICH_DATABASE
from ..key.key import Key, is_plain
from ..record.messages import Message
from ..record.released_keys import FormerKey, former_keys
from .claim_sql import answer_sql, answers_sql, can_compare_sql


async def _settle(invocation: Invocation, messages: list[Message]) -> None:
    """Asks, outside of any transaction, about the messages that have run and are not proven to have committed."""
    for message in messages:
        message.done |= message.outcome == "ignored" and message.claimed == "no" and message.error is None
    # If the database's encoding lacks a character of a key, it refuses the question, and so only the claim may find out.
    unproven = [it for it in messages if it.is_open and it.outcome not in ("mismatch", "not_started")]
    asked = [(it, it.key) for it in unproven if it.key and (it.claimed == "yes" or _is_plain(it.key))]
    try:
        await _ask(invocation, [*asked], invocation.query)
    except Outage as error:
        # What is proven stays done.
        invocation.log("error", "cannot ask the database what has committed", {"reason": str(error)})
        for message, _ in asked:
            message.is_in_doubt = True
    else:
        await _find_strays(invocation, unproven)


async def _find_strays(invocation: Invocation, messages: list[Message]) -> None:
    """If a key is missing although nothing has failed, the handler has rolled back, or has claimed in another database."""
    if missing := [it for it in messages if it.database and not it.done and it.outcome != "mismatch" and (it.is_duplicate or it.error is None)]:
        # Only the text of the log depends on it.
        with suppress(Exception):
            ours = await _first(await _execute(invocation.query, f"SELECT {WHICH_DATABASE}"))
            for message in missing:
                message.is_elsewhere = message.database != ours


async def find_duplicates(invocation: Invocation, messages: list[Message], is_in_streak: bool = False) -> None:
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

    async def skip(asked: list[tuple[Message, Key | FormerKey]], query: Any) -> None:
        for message in await _ask(invocation, asked, query):
            message.outcome, message.error = "not_started", None

    together: list[tuple[Message, Key | FormerKey]] = [(m, m.key) for m in messages if m.is_open and m.key and _is_plain(m.key)]
    singly: list[tuple[Message, Key | FormerKey]] = []
    for message in messages:
        for key in former_keys(message, invocation.settings.reading) if message.is_open else []:
            is_ascii = all(it.isascii() for it in (key.source, key.id, *(key.deliveries or [])))
            (together if is_ascii else singly).append((message, key))
    # No claim finds a former key.
    if is_in_streak and not singly and all(key is it.key for it, key in together):
        return
    await skip(together, invocation.query)
    for message, former in singly:
        if message.is_open:
            await skip([(message, former)], tolerant)


def _is_plain(key: Key) -> bool:
    return is_plain(key.source + key.id)


async def _ask(invocation: Invocation, questions: list[tuple[Message, Key | FormerKey]], query: Any) -> list[Message]:
    """Asks for all keys in one query. Marks each mismatch and each message that has committed, and returns the latter."""
    if not questions:
        return []
    sql = answers_sql([answer_sql(invocation.consumer, key, it.fingerprint, invocation.compares_bodies) for it, key in questions])
    answers = str(await _insist(invocation, sql, query=query))
    if len(answers) != len(questions) or answers.strip("ndm"):
        raise TypeError("`query` must return the query's result")
    committed = []
    for (message, _), answer in zip(questions, answers):
        # The first key that is known decides, and the message's own key is asked first.
        if answer == "n" or message.done or message.outcome == "mismatch":
            continue
        if answer == "m":
            note_mismatch(invocation, message)
        else:
            message.done = True
            committed.append(message)
    return committed


async def can_compare_bodies(invocation: Invocation) -> bool:
    return bool(await _insist(invocation, can_compare_sql()) == "true")


async def _insist(invocation: Invocation, sql: str, fix: str = FIX, query: Any = None) -> Any:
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
        except Exception as error:
            name_the_fix(error, fix)
            _give_up(invocation, error)
            raise


def _give_up(invocation: Invocation, error: Exception) -> None:
    """The messages come back, and what has committed is skipped. With exactly_once we cannot replace a connection, so on Lambda the
    process ends. If we have messages to acknowledge, we leave that to the next invocation."""
    _count(invocation.consumer, ["outages"])
    if invocation.runs_transactions or invocation.acknowledges:
        # The driver's error may quote the query.
        raise Outage(f"consumer {invocation.consumer} cannot use its database: {first_line(error)}") from None
    end_process(invocation.log, "cannot ask the database what has committed, and ends", {"reason": _text(error)})
