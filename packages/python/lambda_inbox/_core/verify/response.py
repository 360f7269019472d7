"""Answers the direct invocations of `inboxctl verify`. tests/conformance/README.md has their form."""

from __future__ import annotations

import json
from typing import Any

from ..batch.invocation import Invocation
from ..outcome.verdict import judge
from ..record.messages import Message
from ..source.middleware import as_sent


def question_of(event: object) -> object:
    """It is "look-up" or "probe" if the event is from `inboxctl verify`."""
    return as_sent(event).get("lambdaInbox")


def verify_response(invocation: Invocation, messages: list[Message], warnings: object = None) -> dict[str, Any]:
    """The answer is also printed, because a wrapper may replace the response."""
    fields: dict[str, object] = {"consumer": invocation.consumer, "engine": invocation.form.engine, "records": len(messages)}
    if warnings is not None:
        fields["warnings"] = warnings
    if messages:
        verdict = judge(messages[0], invocation.form.judge_attempt)
        fields.update(outcome=verdict.outcome, reason=verdict.reason)
    print(json.dumps({"lambdaInbox": fields}), flush=True)
    return {"batchItemFailures": [{"itemIdentifier": it.record["messageId"]} for it in messages if it.is_open], "lambdaInbox": fields}
