"""The answer to Lambda."""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any

from ..ground.log import log_of
from ..outcome.outcomes import Judged
from ..settings import may_report_failures
from ..source.middleware import as_sent
from .invocation import Invocation

Function = Callable[[dict[str, Any], Any], dict[str, Any]]


def require_partial_responses(consumer: str, event: object) -> None:
    """Exits the process if an SQS event has messages and Lambda might ignore the response. Raising would not be safe, because a wrapper
    could turn the error into a response. `inboxctl verify` reads the responses to its direct invocations itself."""
    if may_report_failures() or not as_sent(event)["Records"] or as_sent(event).get("lambdaInbox") in ("look-up", "probe"):
        return
    # The user's logger might still be buffering the line when the process exits.
    log_of(consumer)(
        "error",
        "no message was processed and the process is exiting, because Lambda might delete failed messages; enable ReportBatchItemFailures "
        "on every SQS event source mapping of the function, and then set LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES=on",
    )
    # A wrapper could catch the exception that sys.exit() raises.
    os._exit(1)


async def delay_retries(invocation: Invocation, judged: Judged) -> None:
    """Tells SQS when to redeliver the failed messages."""
    if any(message.is_open for message, _ in judged):
        from ..pause.retry import apply_backoff

        await apply_backoff(judged, invocation.ends, invocation.settings, invocation.log, invocation.is_async)


def partial_batch_response(judged: Judged) -> dict[str, Any]:
    """Lists the messages that need redelivery."""
    failed = dict.fromkeys(message.record["messageId"] for message, _ in judged if message.is_open)
    return {"batchItemFailures": [{"itemIdentifier": id} for id in failed]}
