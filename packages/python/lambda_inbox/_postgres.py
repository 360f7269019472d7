"""Asks the inbox which messages have committed, and ends the process if it gets no answer."""

from __future__ import annotations

import logging
import os
from typing import Any

from ._driver import _execute, _first, _roll_back
from ._former import former_keys
from ._key import is_plain
from ._messages import Message
from ._report import _count, _text, log
from ._setup import FIX, is_unstorable, name_the_fix
from ._sql import committed_sql, former_sql


async def _settle(consumer: str, messages: list[Message], query: Any) -> None:
    """Asks, outside of any transaction, which messages have committed."""
    for message in messages:
        message.done |= message.outcome == "ignored" and message.claimed == "no" and message.error is None
    # If the database's encoding lacks a character of a key, it refuses the question, and so only the claim may find out.
    asked = [m for m in messages if m.key and m.is_open and (m.claimed == "yes" or is_plain(m.key.id))]
    if not asked:
        return
    answer = await _insist(consumer, query, committed_sql(consumer, [message.key for message in asked if message.key]))
    if len(str(answer)) != len(asked):
        raise TypeError("`query` must return the query's result")
    for message, committed in zip(asked, answer):
        message.done = committed == "1"


async def find_former_keys(consumer: str, messages: list[Message], attribute: str | None, query: Any) -> None:
    """A message that an earlier release has committed under another key is a duplicate."""

    async def tolerant(sql: str) -> Any:
        try:
            return await _execute(query, sql)
        except Exception as error:
            # If the database's encoding lacks a character of the key, nobody has stored it.
            if is_unstorable(error):
                return "0"
            raise

    for message in messages:
        for former in former_keys(message, attribute) if message.is_open else []:
            if str(await _insist(consumer, tolerant, former_sql(consumer, former))) == "1":
                message.done, message.outcome, message.error = True, "not_started", None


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
