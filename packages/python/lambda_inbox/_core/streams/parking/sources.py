"""A function may have a handler for each of its sources. So a stored record runs only for its own."""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any

from ...batch.invocation import Invocation
from ...ground.errors import printable
from ...ground.sql import _literal, _schema
from ...postgres.look_up import query_with_retry
from ...record.messages import Message


async def sources_to_run(invocation: Invocation, event: Any, messages: list[Message]) -> Iterable[str]:
    """The sources whose stored and due records run now: those of the batch, or the one that a person wants."""
    wanted = str(event["source"]).strip() if event.get("lambdaInbox") == "parked" and event.get("source") is not None else ""
    if messages:
        return dict.fromkeys(f"{it.item.source.partition(':')[0]}:{it.item.queue}" for it in messages if it.item)

    sql = f"SELECT CAST(to_json(ARRAY(SELECT {_schema()}.waiting_sources({_literal(invocation.consumer)}))) AS text)"
    waiting: list[str] = json.loads(await query_with_retry(invocation, sql))
    sources = printable(", ".join(waiting))
    is_malformed = wanted.partition(":")[0] not in ("kinesis", "dynamodb", "kafka", "rabbitmq", "activemq")
    if is_malformed if wanted else len(waiting) > 1:
        raise TypeError(
            f"consumer {invocation.consumer}: nothing was processed, because the event does not specify one of the sources whose "
            f'records wait: {sources}; name one, as in {{"lambdaInbox": "parked", "source": "SOURCE"}}'
        )
    if wanted and wanted not in waiting:
        invocation.log("warn", "the requested source has no waiting records, but other sources do", {"sources": sources})
    return [wanted] if wanted else waiting
