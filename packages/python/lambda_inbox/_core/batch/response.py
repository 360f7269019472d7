"""The answer to Lambda."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ..ground.errors import Incomplete
from ..outcome.outcomes import Judged
from ..settings import may_report_failures
from .invocation import Invocation

Function = Callable[[dict[str, Any], Any], dict[str, Any]]


async def delay_retries(invocation: Invocation, judged: Judged) -> None:
    """Tells SQS when to redeliver the failed messages."""
    if any(message.is_open for message, _ in judged):
        from ..pause.retry import apply_backoff

        await apply_backoff(judged, invocation.ends, invocation.settings, invocation.log, invocation.is_async)


def sqs_response(consumer: str, judged: Judged) -> dict[str, Any]:
    """Lists the messages that need redelivery. Raises if there are any and Lambda might ignore the response."""
    failed = dict.fromkeys(message.record["messageId"] for message, _ in judged if message.is_open)
    if failed and not may_report_failures():
        raise Incomplete(
            f"consumer {consumer}: {len(failed)} message(s) need redelivery, so the whole batch is retried and its committed messages "
            "will be skipped; to retry only the failed messages, enable ReportBatchItemFailures on the event source mapping, and then "
            "set LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES=on"
        )
    return {"batchItemFailures": [{"itemIdentifier": id} for id in failed]}
