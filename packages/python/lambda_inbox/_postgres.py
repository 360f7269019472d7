"""Asks the inbox which messages have committed, and ends the process if it gets no answer."""

from __future__ import annotations

import logging
import os
from contextlib import suppress
from typing import Any

from ._driver import _execute, _first, _roll_back
from ._former import FormerKey, former_keys
from ._key import Key, is_plain
from ._messages import Message
from ._reading import Reading
from ._report import _count, _text, log
from ._setup import FIX, is_unstorable, name_the_fix
from ._sql import committed_sql


async def _settle(consumer: str, messages: list[Message], query: Any) -> None:
    """Asks, outside of any transaction, which messages have committed."""
    for message in messages:
        message.done |= message.outcome == "ignored" and message.claimed == "no" and message.error is None
    # If the database's encoding lacks a character of a key, it refuses the question, and so only the claim may find out.
    asked = [m for m in messages if m.key and m.is_open and (m.claimed == "yes" or is_plain(m.key.id))]
    for message, committed in zip(asked, await _have_committed(consumer, [m.key for m in asked if m.key], query)):
        message.done = committed


async def find_duplicates(consumer: str, messages: list[Message], reading: Reading, query: Any) -> None:
    """Finds the messages that have committed before this batch, under their key or under one that an earlier release gave them."""

    async def tolerant(sql: str) -> Any:
        try:
            return await _execute(query, sql)
        except Exception as error:
            if not is_unstorable(error):
                raise
            # If the database's encoding lacks a character of the key, nobody has stored it.
            # Without autocommit the transaction has failed. It is chained because psycopg2 would not notice its end, and begin
            # no other. With autocommit there is none, and this is refused.
            with suppress(Exception):
                await _execute(query, "ROLLBACK AND CHAIN")
            return "0"

    async def ask(asked: list[tuple[Message, Key | FormerKey]], run: Any) -> None:
        for (message, _), committed in zip(asked, await _have_committed(consumer, [key for _, key in asked], run)):
            if committed:
                message.done, message.outcome, message.error = True, "not_started", None

    together: list[tuple[Message, Key | FormerKey]] = [(m, m.key) for m in messages if m.is_open and m.key and is_plain(m.key.id)]
    singly: list[tuple[Message, Key | FormerKey]] = []
    for message in messages:
        for key in former_keys(message, reading) if message.is_open else []:
            is_ascii = all(it.isascii() for it in (key.source, key.id, *(key.deliveries or [])))
            (together if is_ascii else singly).append((message, key))
    await ask(together, query)
    for message, former in singly:
        if message.is_open:
            await ask([(message, former)], tolerant)


async def _have_committed(consumer: str, keys: list[Key | FormerKey], query: Any) -> list[bool]:
    """Asks for all keys in one query."""
    if not keys:
        return []
    digits = str(await _insist(consumer, query, committed_sql(consumer, keys)))
    if len(digits) != len(keys):
        raise TypeError("`query` must return the query's result")
    return [digit == "1" for digit in digits]


async def _insist(consumer: str, query: Any, sql: str, fix: str = FIX) -> Any:
    """The first value of a query. Asks twice, because the connection may have died."""
    try:
        return await _first(await _execute(query, sql))
    except Exception:  # noqa: BLE001 - each driver has its own errors
        await _roll_back(query)
        try:
            return await _first(await _execute(query, sql))
        except Exception as error:
            name_the_fix(error, fix)
            _give_up(consumer, error)
            raise


def _give_up(consumer: str, error: Exception) -> None:
    """On Lambda the process ends, and the next one has new connections. The messages come back, and what has committed is
    skipped."""
    _count(consumer, ["outages"])
    if "AWS_LAMBDA_FUNCTION_NAME" in os.environ:
        log.error("%s cannot ask the database what has committed, and ends: %s", consumer, _text(error))
        logging.shutdown()
        os._exit(1)
