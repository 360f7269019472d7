"""A key says who has written it. So a duplicate can show that two functions have one consumer name."""

from __future__ import annotations

import os
from contextlib import suppress
from datetime import datetime
from typing import Any

from .._core.batch.invocation import Invocation
from .._core.batch.report import _count
from .._core.ground.errors import printable
from .._core.key.key import system_attribute
from .._core.record.messages import Message
from ._table import text_in

# SNS and EventBridge send an event to their queues within so many seconds. A copy that is sent later is a redrive or a replay.
FAN_OUT = 60


def reader_of(message: Message) -> dict[str, str]:
    return {"function_name": os.environ.get("AWS_LAMBDA_FUNCTION_NAME", ""), "queue": str(message.record.get("eventSourceARN") or "")}


def warn_if_shared(invocation: Invocation, message: Message, item: dict[str, Any]) -> bool:
    """Warns if another function has had this message from another queue, and returns whether it did."""
    ours, name, queue = reader_of(message), text_in(item, "function_name"), text_in(item, "queue")
    if not queue or queue == ours["queue"] or (name and name == ours["function_name"]):
        return False
    with suppress(ValueError):
        processed_at = datetime.fromisoformat(text_in(item, "processed_at").replace("Z", "+00:00")).timestamp()
        if float(system_attribute(message.record, "SentTimestamp")) / 1000 > processed_at + FAN_OUT:
            return False
    invocation.log(
        "warn",
        f"several functions share the consumer name {invocation.consumer}: {printable(name or 'a consumer')} has processed a message from "
        f"{printable(queue)}. This function skips its own copy, and ITS WORK NEVER HAPPENS. Follow "
        "docs/guide/operating.md#two-functions-under-one-name",
    )
    _count(invocation.consumer, ["shared_names"])
    return True
