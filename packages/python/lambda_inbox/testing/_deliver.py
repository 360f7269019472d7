"""Calls the user's function as Lambda does, and collects each message's outcome."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

from .. import Incomplete
from ._database import check_database
from ._events import Event, LambdaContext
from ._second_commit import LateWrites

Function = Callable[[Any, Any], Any]

FAULTS = {"failed", "poison", "mismatch", "parked"}

PLANNED_FAILURE = "the test has rolled the transaction back"


@dataclass(frozen=True)
class Result:
    """The result of delivering one message.

    `outcome` is processed, ignored, duplicate, mismatch, busy, not_started, failed, poison, unknown or parked. `reason` explains why the
    message was not processed. `is_retried` is whether the source would redeliver it, given your function's response.
    """

    id: str
    outcome: str
    reason: str | None
    is_retried: bool


def deliver(function: Function, event: Event, *, timeout: float = 30) -> list[Result]:
    """Invokes your function with the event, and returns a result for each message. Published messages are not sent.

    `timeout` is the function's timeout in seconds. Call this from a plain `def` test, even if your handler is an `async def`.
    """
    return _invoke(function, _copy(event, 0), _Recorder(timeout))


def deliver_twice(function: Function, event: Event, *, timeout: float = 30) -> list[Result]:
    """Delivers the event twice, as SQS may. Returns the results of the first delivery, followed by those of the second."""
    return deliver(function, event, timeout=timeout) + _invoke(function, _copy(event, 1), _Recorder(timeout))


def deliver_with_failure(function: Function, event: Event, *, timeout: float = 30) -> list[Result]:
    """Like `deliver_twice`, but the first delivery is rolled back after your handler has run, as if the function had crashed.

    Use it to find writes outside of the transaction, which happen twice. It raises if an `exactly_once` handler writes after committing its
    claim. It does not work with `once_on_redis`.
    """
    first = _invoke(function, _copy(event, 0), _Recorder(timeout, fails_before_commit=True))
    if any(result.outcome == "processed" for result in first):
        raise RuntimeError(
            "a message has committed although the test forced a failure: migrate the database, and pass the context on to the inbox"
        )
    # With exactly_once, the database refuses the handler's COMMIT.
    refusal = "the inbox commits after the handler returns"
    first = [replace(result, reason=PLANNED_FAILURE) if refusal in (result.reason or "") else result for result in first]
    context, late = _Recorder(timeout), LateWrites()
    context.around_handler = late.watching
    second = _invoke(function, _copy(event, 1), context)
    for result in second:
        if result.outcome == "processed" and result.id in late.found:
            raise RuntimeError(
                f"the handler writes after it has committed its claim ({late.found[result.id]}). If it fails in between, the message "
                "counts as done and THAT WRITE IS LOST: commit once, or use create_inbox with the option join"
            )
    return first + second


class _Recorder(LambdaContext):
    is_a_test = True
    around_handler: Any = None
    check_database = staticmethod(check_database)

    def __init__(self, timeout: float, fails_before_commit: bool = False) -> None:
        super().__init__(timeout)
        self.fails_before_commit = fails_before_commit
        self.outcomes: list[tuple[str, str, str | None]] = []

    def print_outcome(self, id: str, outcome: str, reason: str | None = None) -> None:
        # An assertion on the outcome would not show why it has failed.
        if outcome in FAULTS and reason and not self.fails_before_commit:
            print(f"lambda-inbox: {id}: {outcome}: {reason}", file=sys.stderr)
        self.outcomes.append((id, outcome, reason or None))


def _copy(event: Event, earlier_deliveries: int) -> Event:
    """Each delivery gets a copy, because a middleware may change the event."""
    if not isinstance(event, dict):
        raise TypeError("pass the function and then an event, such as sqs_event(body)")
    copy: Event = json.loads(json.dumps(event))
    for record in copy.get("Records", []):
        if attributes := record.get("attributes"):
            attributes["ApproximateReceiveCount"] = str(int(attributes.get("ApproximateReceiveCount", 1)) + earlier_deliveries)
    return copy


def _invoke(function: Function, event: Event, context: _Recorder) -> list[Result]:
    try:
        response = function(event, context)
    except Incomplete:
        # Other sources than SQS take no single record back.
        return [Result(id, outcome, reason, True) for id, outcome, reason in context.outcomes]
    if not isinstance(response, dict) or "batchItemFailures" not in response:
        raise RuntimeError("the function returned no batchItemFailures, so SQS would delete failed messages: return the inbox's response")
    if not context.outcomes:
        raise RuntimeError("the inbox has reported no message: pass the event and the context on to it")
    retried = {failure["itemIdentifier"] for failure in response["batchItemFailures"]}
    return [Result(id, outcome, reason, id in retried) for id, outcome, reason in context.outcomes]
