"""Runs the messages of one event: their order, their share of the time, and the answer to the source."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from ._driver import _roll_back
from ._handler import RESERVE, Handler, _attempt
from ._messages import Message, _is_suspect, _place, read_event, read_item
from ._parking import Parking, is_hopeless
from ._postgres import _insist, _settle, find_duplicates
from ._reading import Reading
from ._report import _count, _explain, _warn_of_nil, log
from ._setup import printable
from ._shared_name import check_name

# An equal part is at least the function's time divided by this. Otherwise no message of a large batch could finish.
TURNS_MAX = 100

# A handler that is stopped has failed only if it had the function's time divided by this. Otherwise no record is parked for it.
TURNS_FAIR = 10

# The same for a record that is due, which one failure parks again. The first to start gets more, unless it starts late.
TURNS_FAIR_IF_DUE = 3

# The time for a batch if nobody says how much there is, as in a test of yours, in seconds.
OUTSIDE_OF_LAMBDA = 30.0

Function = Callable[[dict[str, Any], Any], dict[str, Any]]


class Incomplete(Exception):
    """Fails the invocation, because some records are not done and their source takes no single record back."""


@dataclass
class Invocation:
    consumer: str
    query: Any
    handler: Handler
    reading: Reading
    context: Any
    # How long it may take, in seconds.
    total: float
    ends: float


async def _run(invocation: Invocation, event: object) -> dict[str, Any]:
    messages, is_whole = read_event(event, invocation.reading)
    if is_whole:
        await _run_whole(invocation, messages)
        # This means success to every mapping, with or without ReportBatchItemFailures.
        return {"batchItemFailures": []}
    await _run_batch(invocation, messages)
    failed = dict.fromkeys(message.record["messageId"] for message in messages if message.is_open)
    return {"batchItemFailures": [{"itemIdentifier": id} for id in failed]}


async def _run_whole(invocation: Invocation, messages: list[Message]) -> None:
    """For a source that takes no single record back: raises unless each has committed or is parked."""
    consumer, query, reading = invocation.consumer, invocation.query, invocation.reading
    parking = Parking(consumer, query)
    are_due = await parking.look_up(messages, lambda sql, fix: _insist(consumer, query, sql, fix))
    await _run_batch(invocation, messages, parking)
    if left := [message.record["messageId"] for message in messages if message.is_open]:
        raise Incomplete(
            f"consumer {consumer}: {len(left)} record(s) are not done, so the whole batch comes again; the others will be skipped as "
            f"duplicates, and one that goes on failing will be parked; the first is {printable(left[0])}, and the log says why"
        )
    # They come last and change no response, so that they cannot hold up the source.
    while are_due and (seconds := invocation.ends - time.monotonic()) > RESERVE:
        due = await parking.take_due(seconds, lambda item, position: read_item(item, position, reading))
        if due:
            await _run_batch(invocation, due, parking, were_due=True)
        are_due = bool(due) and not any(message.is_open for message in due)


def _share(left: float, waiting: int, total: float) -> float:
    """While others wait, a message may take half of the time that is left, or more if enough remains for them."""
    return max(left / 2, left - waiting * max(total / 10, RESERVE))


async def _run_batch(invocation: Invocation, messages: list[Message], parking: Parking | None = None, were_due: bool = False) -> None:
    """Runs each message that is not done, and reports the outcomes. `were_due` if they are from the table of parked records."""
    consumer, query, context, total = invocation.consumer, invocation.query, invocation.context, invocation.total
    _warn_of_nil(consumer, messages)
    is_ordered = any(message.group is not None for message in messages)
    # The other sources need each outcome at once: a group waits for it, or a failure must be noted.
    settles_each = is_ordered or parking is not None
    # What has committed before needs no handler. If the connection has died while the function was frozen, this notices it.
    await find_duplicates(consumer, messages, invocation.reading, query)
    if messages:
        await check_name(consumer, messages[0].record.get("eventSourceARN"), query)
    was_any_stopped, least_part = False, total / TURNS_MAX
    ordered = messages if is_ordered else sorted(messages, key=_place)
    waiting = [message for message in ordered if message.is_open]
    while waiting:
        message, began = waiting.pop(0), time.monotonic()
        left = invocation.ends - RESERVE - began
        if left <= 0:
            log.error("%s starts no more messages, and they come back, because its time is nearly up", consumer)
            break
        limit = _share(left, len(waiting), total)
        # Messages that never end come back together, and a few halves use up any invocation. So suspects get equal parts.
        if was_any_stopped and _is_suspect(message):
            limit = min(limit, max(left / (len(waiting) + 1), least_part))
        if message.key:
            await _attempt(consumer, message, invocation.handler, limit)
            took = time.monotonic() - began
            if took >= limit:
                was_any_stopped = message.was_stopped = True
                message.had_little_time = limit < ((total - RESERVE) / TURNS_FAIR_IF_DUE if were_due else total / TURNS_FAIR)
            elif message.error is None:
                least_part = max(least_part, 2 * took)
            if message.error is not None:
                # Some handlers do it only if all goes well, and the next one gets their connection.
                await _roll_back(query)
        if settles_each:
            await _settle(consumer, [message], query)
            if parking and not message.done and is_hopeless(message):
                message.outcome = "poison"
            if parking and not message.done and message.row:
                await parking.note([message])
            # What is behind it in its group must wait for it.
            if message.is_open and not (parking and message.group is None):
                waiting = [other for other in waiting if other.group != message.group]
    if not settles_each:
        await _settle(consumer, messages, query)
    if parking:
        await parking.close(messages, were_due)

    for message in messages:
        _explain(consumer, message)
        # The command `invoke` has it.
        if hasattr(context, "print_outcome"):
            context.print_outcome(message.record["messageId"], "parked" if message.is_parked else message.outcome)
    weak = ["weak_ids" for message in messages if message.key and message.key.is_weak]
    parked = ["parked" for message in messages if message.is_parked and message.is_noted]
    _count(consumer, [message.outcome for message in messages] + weak + parked)
