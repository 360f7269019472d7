"""The answer to Lambda."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ..outcome.outcomes import Judged
from .invocation import Invocation

Function = Callable[[dict[str, Any], Any], dict[str, Any]]


async def respond(invocation: Invocation, judged: Judged) -> dict[str, Any]:
    """Tells SQS which messages to deliver again, and when."""
    if failed := dict.fromkeys(message.record["messageId"] for message, _ in judged if message.is_open):
        from ..pause.retry import apply_backoff

        await apply_backoff(judged, invocation.ends, invocation.settings, invocation.log, invocation.is_async)
    return {"batchItemFailures": [{"itemIdentifier": id} for id in failed]}
