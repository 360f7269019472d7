"""One invocation on Postgres: read the event, skip what is known, run the rest, and answer the source."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ..batch.invocation import Invocation
from ..batch.lanes import Lanes, Watch
from ..batch.report import report, warn_about_nil_ids
from ..batch.response import respond
from ..batch.turns import postpone
from ..ground.errors import printable
from ..outcome.outcomes import Judged
from ..record.messages import Message, read_event
from ..verify.response import question_of, verify_response
from .checks import check_deployment, warnings_now
from .look_up import count_outage, find_duplicates, query_with_retry

if TYPE_CHECKING:
    from ..streams.parking.table import Parking
    from .look_up_policy import LookUpPolicy


class Incomplete(Exception):
    """Raised when a stream or broker record has not finished. Let it reach Lambda, or the failed records are lost."""


class Engine:
    """`is_bulk` if the handler takes many messages at once."""

    def __init__(self, invocation: Invocation, streak: LookUpPolicy | None = None, is_bulk: bool = False):
        self._invocation, self._streak, self._is_bulk = invocation, streak, is_bulk

    async def answer(self, event: object) -> dict[str, Any]:
        messages, is_stream = read_event(event, self._invocation.settings.reading)
        with self._invocation.spans.batch(messages):
            return await self._answer(event, messages, is_stream)

    async def _answer(self, event: object, messages: list[Message], is_stream: bool) -> dict[str, Any]:
        invocation, streak = self._invocation, self._streak

        if invocation.is_a_test:
            await invocation.context.check_database(lambda: query_with_retry(invocation, "SELECT CAST(current_database() AS text)"))
        if is_stream or any(message.key for message in messages):
            await invocation.form.prepare(invocation)
        if question_of(event) == "look-up":
            await find_duplicates(invocation, messages, False)
            return verify_response(invocation, messages)
        # With several workers, a timeout may only mean that the pool is busy, so they rely on the look-up.
        has_one_worker = min(len(messages), invocation.settings.concurrency) == 1
        can_claim_ahead = has_one_worker and invocation.form.supports_early_claim and not self._is_bulk
        are_probably_new = streak is not None and streak.begin_batch(messages, can_claim_ahead)
        # Only SQS takes single messages back.
        if is_stream:
            return await self._answer_whole(event, messages)

        await self._find_duplicates_in_bulk(messages, are_probably_new)
        invocation.response_messages = messages
        postpone(messages, invocation.log)
        await self._run_handlers(messages, claims_ahead=are_probably_new and can_claim_ahead)
        if streak and are_probably_new:
            await streak.check_for_outage(invocation, messages)
        judged = await self._report(messages)
        if question_of(event) == "probe":
            return verify_response(invocation, messages, await warnings_now(invocation, messages))
        self._fail_in_an_outage(messages)
        if streak:
            streak.end_batch(messages)
        return await respond(invocation, judged)

    async def _answer_whole(self, event: object, messages: list[Message]) -> dict[str, Any]:
        """The other sources take no single record back, so this raises unless each has committed or is parked. An empty list of
        failures means success to every mapping, with or without ReportBatchItemFailures."""
        from ..streams.parking.crashes import Starts
        from ..streams.parking.sources import sources_to_run
        from ..streams.parking.table import Parking

        parking = Parking(self._invocation)
        starts = Starts(parking)

        are_due = await parking.look_up(messages)
        await self._find_duplicates_in_bulk(messages)
        await starts.open(self._invocation.consumer, messages)
        await self._run_handlers(messages, parking, starts if starts.is_watched else None)
        await parking.close()
        await starts.close(messages)
        await self._report(messages)
        self._fail_in_an_outage(messages)
        _check_whole(self._invocation.consumer, messages)
        # From here on, an outage must not end the process before it has acknowledged them.
        self._invocation.response_messages = messages
        if are_due:
            for source in await sources_to_run(self._invocation, event, messages, parking.knows_sources):
                await self._run_due(parking, source)
        return {"batchItemFailures": []}

    async def _run_due(self, parking: Parking, source: str | None) -> None:
        """Runs the stored records, and those that a person has retried. The table itself counts how often they end the process."""
        while self._invocation.left > 0 and (due := await parking.take_due(source)):
            await self._find_duplicates_in_bulk(due)
            await self._run_handlers(due, parking)
            await parking.close()
            await self._report(due)
            # If none is done or parked, the next round would get the same records.
            if not any(message.state.is_done or message.place == "parked" for message in due):
                return

    async def _find_duplicates_in_bulk(self, messages: list[Message], are_probably_new: bool = False) -> None:
        """What has committed before needs no handler. The look-up also replaces a connection that died during a freeze."""
        invocation = self._invocation
        warn_about_nil_ids(invocation.consumer, messages, invocation.log)
        if self._is_bulk:
            from ..bulk.look_up import find_duplicates_in_bulk

            await find_duplicates_in_bulk(invocation, messages, are_probably_new)
        else:
            await find_duplicates(invocation, messages, are_probably_new)
        if messages:
            await check_deployment(invocation, messages)

    async def _run_handlers(
        self, messages: list[Message], parking: Parking | None = None, watch: Watch | None = None, claims_ahead: bool = False
    ) -> None:
        if self._is_bulk:
            from ..bulk.sets import Sets

            await Sets(self._invocation, messages, parking, watch).run()
        else:
            await Lanes(self._invocation, messages, parking, watch).run(claims_ahead=claims_ahead)

    def _fail_in_an_outage(self, messages: list[Message]) -> None:
        """If a message is done, the response must say so. The next invocation then meets the outage."""
        invocation, states = self._invocation, [it.state for it in messages]
        error = next((it.attempt.claim_error for it in states if it.attempt and it.attempt.is_outage), None)
        # The other sources acknowledge no single record, so their duplicates must not hide it.
        if error and not any(it.state.is_done and (not it.item or it.state.attempt) for it in messages):
            count_outage(invocation)
            invocation.form.give_up(invocation, error)

    async def _report(self, messages: list[Message]) -> Judged:
        judged = report(self._invocation, messages)
        if self._invocation.settings.has_failure_log:
            from .failure_log import write_failure_log

            await write_failure_log(self._invocation, judged)
        return judged


def _check_whole(consumer: str, messages: list[Message]) -> None:
    if left := [message.record["messageId"] for message in messages if message.is_open]:
        raise Incomplete(
            f"consumer {consumer}: {len(left)} record(s) are not done, so the whole batch comes again; the others will be skipped as "
            f"duplicates, and one that goes on failing will be parked; the first is {printable(left[0])}, and the log says why"
        )
