"""Builds the response to a direct invocation by `inboxctl verify`, as tests/conformance/README.md specifies it."""

from __future__ import annotations

import json
from typing import Any

from ..batch.invocation import Invocation
from ..ground.errors import Outage
from ..outcome.verdict import judge
from ..record.messages import Message
from ..source.middleware import as_sent


def look_up_response(invocation: Invocation, event: object, messages: list[Message]) -> dict[str, Any]:
    """The response to a look-up. On request it raises as in an outage, which shows whether a wrapper hides that error from Lambda."""
    if as_sent(event).get("simulate") != "outage":
        return verify_response(invocation, messages)
    raise Outage(f"consumer {invocation.consumer} cannot use its database: inboxctl verify simulated this outage, and nothing is wrong")


def verify_response(invocation: Invocation, messages: list[Message], warnings: object = None) -> dict[str, Any]:
    """Also prints the result, because middleware may replace the response."""
    fields: dict[str, object] = {"consumer": invocation.consumer, "engine": invocation.form.engine, "records": len(messages)}
    if warnings is not None:
        fields["warnings"] = warnings
    if messages:
        verdict = judge(messages[0], invocation.form.judge_attempt)
        fields.update(outcome=verdict.outcome, reason=verdict.reason)
    print(json.dumps({"lambdaInbox": fields}), flush=True)
    return {"batchItemFailures": [{"itemIdentifier": it.record["messageId"]} for it in messages if it.is_open], "lambdaInbox": fields}
