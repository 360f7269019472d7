"""One invocation on Postgres: read the event, skip what is known, run the rest, and answer the source."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable
from typing import Any

from ..batch.invocation import RESERVE, Invocation
from ..batch.lanes import Lanes
from ..batch.report import _warn_of_nil, report
from ..batch.response import respond
from ..batch.turns import hold
from ..ground.errors import printable
from ..record.messages import Message, read_event, read_item
from .look_up import _insist, _settle, find_duplicates
from .parking.crashes import Starts
from .parking.table import Parking
from .shared_name import check_name
from .skip_look_up import continues_streak, note_batch


class Incomplete(Exception):
    """Fails the invocation, because some records are not done and their source takes no single record back."""


async def _run(invocation: Invocation, event: object, prepare: Callable[[Invocation], Awaitable[None]] | None = None) -> dict[str, Any]:
    """`prepare` runs before the first question about a key."""
    settings = invocation.settings
    messages, is_whole = read_event(event, settings.reading)
    if invocation.is_a_test:
        await invocation.context.check_database(lambda: _insist(invocation, "SELECT CAST(current_database() AS text)"))
    if prepare and (is_whole or any(message.key for message in messages)):
        await prepare(invocation)
    if is_whole:
        await _run_whole(invocation, messages)
        # This means success to every mapping, with or without ReportBatchItemFailures.
        return {"batchItemFailures": []}
    await _run_batch(invocation, messages)
    note_batch(invocation, messages)
    return await respond(invocation, messages)


async def _run_whole(invocation: Invocation, messages: list[Message]) -> None:
    """For a source that takes no single record back: raises unless each has committed or is parked."""
    consumer, reading = invocation.consumer, invocation.settings.reading
    parking = Parking(invocation)
    are_due = await parking.look_up(messages, lambda sql, fix: _insist(invocation, sql, fix))
    await _run_batch(invocation, messages, parking)
    if left := [message.record["messageId"] for message in messages if message.is_open]:
        raise Incomplete(
            f"consumer {consumer}: {len(left)} record(s) are not done, so the whole batch comes again; the others will be skipped as "
            f"duplicates, and one that goes on failing will be parked; the first is {printable(left[0])}, and the log says why"
        )
    invocation.answers_for = messages
    # They come last and change no response.
    while are_due and (seconds := invocation.ends - time.monotonic()) > RESERVE:
        due = await parking.take_due(seconds, lambda item, position: read_item(item, position, reading))
        if due:
            await _run_batch(invocation, due, parking, were_due=True)
        # If none is done or parked, the next round would get the same records.
        are_due = any(message.done or message.is_parked for message in due)


async def _run_batch(invocation: Invocation, messages: list[Message], parking: Parking | None = None, were_due: bool = False) -> None:
    """Runs each message that is not done, and reports the outcomes. `were_due` if they are from the table of parked records."""
    if invocation.is_bulk:
        from .bulk.look_up import skip_known
        from .bulk.sets import Sets
    _warn_of_nil(invocation.consumer, messages, invocation.log)
    is_in_streak = continues_streak(invocation, messages)
    # What has committed before needs no handler. If the connection has died while the function was frozen, this notices it.
    await (skip_known if invocation.is_bulk else find_duplicates)(invocation, messages, is_in_streak)
    if messages:
        await check_name(invocation, messages[0].record.get("eventSourceARN"))
    if not parking:
        invocation.answers_for = messages
        hold(messages, invocation.log)
    # The table itself counts the deaths of records that are due.
    starts = Starts(parking) if parking and not were_due else None
    if starts:
        await starts.open(invocation.consumer, messages)
    arguments = invocation, messages, parking, starts, were_due
    await (Sets(*arguments) if invocation.is_bulk else Lanes(*arguments, _settle)).run()
    # Without the look-up, nothing else would fail the invocation in an outage.
    if is_in_streak and any(it.claim_error for it in messages) and not any(it.done or it.claimed == "yes" for it in messages):
        await _insist(invocation, "SELECT 'up'")
    if parking:
        await parking.close(were_due)
    if starts:
        await starts.close(messages)
    await report(invocation, messages)
