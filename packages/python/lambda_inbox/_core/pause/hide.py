"""Asks SQS to hide failed messages for their pauses."""

from __future__ import annotations

import json
import time
from functools import partial
from typing import Any

from ..ground import clock
from ..ground.address import Address, address_of
from ..ground.aws import ENTRIES_MAX, call_all, deadline, url_of
from ..settings import Settings
from .length import Failed, Rules, pauses

# For how many seconds a queue's rules are kept. People raise the retention during an outage.
RULES_KEPT = 300

# By ARN, with the time at which SQS was asked.
_known: dict[str, tuple[float, Rules]] = {}


async def hide(settings: Settings, arn: object, failed: list[Failed], ends: float | None, is_async: bool) -> None:
    """Sets the visibility timeout of each failed message. A failure for one message does not affect the others."""
    sqs: Any = settings.sqs
    until = deadline(ends)
    queue = address_of(arn)
    if not queue or queue.service != "sqs":
        raise ValueError("the records' eventSourceARN is not the ARN of a queue")
    if sqs.meta.region_name != queue.region:
        raise ValueError(f"the sqs option needs a client for {queue.region}")
    if until <= clock.now():
        raise TimeoutError("the function ran out of time")
    rules = await _rules_of(sqs, queue, until, is_async)
    wanted = pauses(failed, rules, settings.retry_pause_max_seconds, settings.poison_retry_seconds)
    entries = [{"Id": str(place), "ReceiptHandle": receipt, "VisibilityTimeout": pause} for place, (receipt, pause) in enumerate(wanted)]
    change = partial(sqs.change_message_visibility_batch, QueueUrl=url_of(sqs, queue))
    calls = [partial(change, Entries=entries[start : start + ENTRIES_MAX]) for start in range(0, len(entries), ENTRIES_MAX)]
    for response in await call_all(calls, until, is_async):
        if isinstance(response, Exception):
            raise response
        # We name only the code, because SQS's texts quote receipts.
        if refused := response.get("Failed"):
            raise ValueError(f"SQS refused a message with {refused[0].get('Code')}")


async def _rules_of(sqs: Any, queue: Address, until: float, is_async: bool) -> Rules:
    if (kept := _known.get(queue.arn)) and time.time() - kept[0] < RULES_KEPT:
        return kept[1]
    [response] = await call_all([partial(sqs.get_queue_attributes, QueueUrl=url_of(sqs, queue), AttributeNames=["All"])], until, is_async)
    if isinstance(response, Exception):
        raise response
    attributes = response["Attributes"]
    receives_max = json.loads(attributes.get("RedrivePolicy") or "{}").get("maxReceiveCount")
    rules = Rules(int(attributes["VisibilityTimeout"]), int(attributes["MessageRetentionPeriod"]), receives_max and int(receives_max))
    _known[queue.arn] = time.time(), rules
    return rules
