"""Processes the events of Kinesis, DynamoDB Streams, Kafka and Amazon MQ.

These sources cannot redeliver an individual record, so the invocation fails unless every record has
committed or is in the table `inbox_parked`. A row there is either stored (retried
automatically) or parked (waiting for an operator).
"""

from __future__ import annotations

from typing import Any

from ..ground.errors import Incomplete, printable
from ..postgres.engine import PostgresEngine
from ..record.messages import Message
from .parking.crashes import CrashDetector
from .parking.sources import sources_to_run
from .parking.table import Parking


async def process_stream_batch(engine: PostgresEngine, event: object, messages: list[Message]) -> dict[str, Any]:
    """Processes the event's records, and then those in the table that are due. The response lists no
    failures, which every event source mapping takes as success, even without ReportBatchItemFailures."""
    # The next SQS batch needs its look-up, even if this invocation fails early.
    if engine.look_up_policy:
        engine.look_up_policy.require_look_up()
    parking = Parking(engine.invocation)
    has_due_records = await parking.look_up(messages)
    await _process_records(engine, parking, messages)
    # The records can now be acknowledged, so an outage must no longer exit the process.
    engine.invocation.response_messages = messages
    if has_due_records:
        for source in await sources_to_run(engine.invocation, event, messages):
            await _process_due_records(engine, parking, source)
    return {"batchItemFailures": []}


async def _process_records(engine: PostgresEngine, parking: Parking, messages: list[Message]) -> None:
    crash_detector = CrashDetector(parking)
    await engine.skip_duplicates(messages)
    await crash_detector.open(engine.invocation.consumer, messages)
    await engine.run_handlers(messages, parking, crash_detector if crash_detector.is_watched else None)
    await parking.close()
    await crash_detector.close(messages)
    await engine.report_verdicts(messages)
    engine.fail_on_outage(messages)
    _fail_if_incomplete(engine.invocation.consumer, messages)


async def _process_due_records(engine: PostgresEngine, parking: Parking, source: str) -> None:
    """Processes the stored records, and the parked records that an operator has retried. They need no
    crash detector, because the table counts how often each was taken without finishing."""
    while engine.invocation.left > 0 and (due := await parking.take_due(source)):
        await engine.skip_duplicates(due)
        await engine.run_handlers(due, parking)
        await parking.close()
        await engine.report_verdicts(due)
        # If no record is done or parked, the next iteration would get the same records.
        if not any(message.state.is_done or message.place == "parked" for message in due):
            return


def _fail_if_incomplete(consumer: str, messages: list[Message]) -> None:
    if unfinished := [message.record["messageId"] for message in messages if message.is_open]:
        raise Incomplete(
            f"consumer {consumer}: {len(unfinished)} record(s) are not done, so the whole batch comes again (finished records will be "
            f"skipped as duplicates, and records that keep failing will be parked); the first is {printable(unfinished[0])}, and its "
            "reason is in the log"
        )
