"""Determines what kind of event has arrived, and dispatches it: SQS events go to service.py, stream
and broker events to streams/, and direct invocations by `inboxctl verify` to verify/. Those two
are imported on first use, to keep cold starts short."""

from __future__ import annotations

from typing import Any

from .batch.response import require_partial_responses
from .postgres.engine import PostgresEngine
from .record.messages import read_event
from .service import process_sqs_batch
from .source.middleware import as_sent


async def route(engine: PostgresEngine, event: object) -> dict[str, Any]:
    """Parses an event into messages with their keys, and processes them within the batch's span."""
    invocation = engine.invocation
    messages, is_stream = read_event(event, invocation.settings.reading)
    if not is_stream:
        require_partial_responses(invocation.consumer, event)
    invocation.batch_size = len(messages)

    with invocation.spans.batch(messages):
        # The test helper `deliver` checks that the function is connected to the test's database.
        if invocation.is_a_test:
            await invocation.context.check_database(engine.database_name)
        if is_stream or any(message.key for message in messages):
            await engine.check_tables()

        # `inboxctl verify` sets this field when it invokes the function directly.
        command = as_sent(event).get("lambdaInbox")
        if command == "look-up":
            from .verify.probe import look_up_probe

            return await look_up_probe(engine, event, messages)
        if is_stream:
            from .streams.consumer import process_stream_batch

            return await process_stream_batch(engine, event, messages)
        if command == "probe":
            from .verify.probe import process_probe

            return await process_probe(engine, messages)
        return await process_sqs_batch(engine, messages)
