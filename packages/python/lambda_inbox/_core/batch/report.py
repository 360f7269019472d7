"""Tells people about each message: in the log, and by counts for CloudWatch."""

from __future__ import annotations

import json
import os
import time
import traceback
from itertools import groupby
from typing import Any

from ..ground.errors import first_line, real_error, redact_urls
from ..ground.log import Log, is_written
from ..outcome.outcomes import Judged, Verdict, metrics_of
from ..outcome.verdict import PROCESSED, judge_batch
from ..record.messages import Message
from .invocation import Invocation

REPORTED = "record reported to SQS"

# If a large batch does not fit, a line for each message that has not started would use up the reserve. The metric counts all.
NOT_STARTED_LINES_MAX = 100

FRAMES_PER_PACKAGE = 3
FRAMES_MAX = 20


def report(invocation: Invocation, messages: list[Message]) -> Judged:
    """Reports each message's verdict, and returns them."""
    judged = judge_batch(messages, invocation.form.judge_attempt)
    log_verdicts(judged, invocation.log, invocation.context, invocation.settings.has_logger)
    _count(invocation.consumer, metrics_of(judged) + ["parked" for it in messages if it.is_noted and it.place == "parked"])
    invocation.spans.note_outcomes(judged)
    return judged


def log_verdicts(judged: Judged, log: Log, context: Any, has_logger: bool = False) -> None:
    # The command `invoke` and the test helper have it, and show the outcomes themselves.
    print_outcome = getattr(context, "print_outcome", None)
    explains_success, not_started = has_logger or is_written("debug"), 0
    for message, verdict in judged:
        if print_outcome:
            print_outcome(message.record["messageId"], "parked" if message.place == "parked" else verdict.outcome, verdict.reason)
        elif verdict.outcome == "not_started" and message.place != "parked":
            not_started += 1
            if not_started <= NOT_STARTED_LINES_MAX:
                _explain(log, message, verdict)
        elif explains_success or verdict is not PROCESSED:
            _explain(log, message, verdict)
        if verdict.outcome == "duplicate":
            _warn_of_lasting_id(message, log)


def _explain(log: Log, message: Message, verdict: Verdict) -> None:
    reason = verdict.reason
    if verdict.has_frames and message.state.error is not None:
        reason = f"{reason}\n{_frames(message.state.error)}".rstrip()
    fields = {
        "message_id": message.record["messageId"],
        "key": message.key and message.key.id,
        "scope": message.key and message.key.source,
        "outcome": verdict.outcome,
        "reason": reason,
    }
    log(*_line(message, verdict), fields)
    if message.place == "parked" and message.is_noted:
        log("error", "record parked: see `inboxctl parked`", fields)


def _line(message: Message, verdict: Verdict) -> tuple[str, str]:
    """The level and text that Rust logs. Outcome and reason are fields."""
    if verdict.is_bug:
        return "error", "the handler has a bug"
    if (message.state.is_done and verdict.outcome == "mismatch") or (message.place == "parked" and not message.is_noted):
        return "warn", "record skipped"
    if message.state.is_done:
        return ("info", "duplicate skipped") if verdict.outcome == "duplicate" else ("debug", "record done")
    if verdict.outcome in ("busy", "not_started"):
        return "info", "record waits" if message.item else REPORTED
    return "warn", "record failed" if message.item else REPORTED


def _warn_of_lasting_id(message: Message, log: Log) -> None:
    """For a duplicate. Its sender cannot tell a new event from a second run if both have the same key and body."""
    if message.key and message.key.source == "outbox" and message.key.id.startswith("ffff"):
        text = (
            "skipped an outbox message because its id was already processed. This is expected after a retry or a restore. If the "
            "sender is a clone, or its producer reuses keys, it may be a new event: see docs/guide/outbox.md#copies-and-restores"
        )
        log("warn", text, {"message_id": message.record["messageId"], "key": message.key.id})


def warn_about_nil_ids(messages: list[Message], log: Log) -> None:
    for advice in dict.fromkeys(message.key.advice for message in messages if message.key and message.key.advice):
        log("warn", advice)


def _text(error: BaseException) -> str:
    return f"{first_line(error)}\n{_frames(error)}"


def _frames(error: BaseException) -> str:
    """The last frames in each package that the call has passed. An ORM has so many that they would hide the handler's."""
    frames = traceback.walk_tb(real_error(error).__traceback__)
    by_package = groupby(frames, lambda it: str(it[0].f_globals.get("__name__")).partition(".")[0])
    shown = [frame for _, within in by_package for frame in list(within)[-FRAMES_PER_PACKAGE:]]
    return redact_urls("".join(traceback.StackSummary.extract(shown[-FRAMES_MAX:]).format()))


def _count(consumer: str, outcomes: list[str]) -> None:
    """Writes a line from which CloudWatch counts outcomes, for the alarms of lambda-inbox's template."""
    write_metrics("inbox", {outcome: outcomes.count(outcome) for outcome in dict.fromkeys(outcomes)}, "Count", consumer=consumer)


def write_metrics(group: str, values: dict[str, float], unit: str | None = None, **fields: str) -> None:
    """Writes a line in CloudWatch's embedded metric format. The metrics are named `lambda_inbox.GROUP.NAME`."""
    function = os.environ.get("AWS_LAMBDA_FUNCTION_NAME")
    if not function:
        return
    named = {f"lambda_inbox.{group}.{name}": value for name, value in values.items()}
    metrics = [{"Name": name, "Unit": unit} if unit else {"Name": name} for name in named]
    definition = {"Namespace": "lambda-inbox", "Dimensions": [["function_name"]], "Metrics": metrics}
    aws = {"Timestamp": round(1000 * time.time()), "CloudWatchMetrics": [definition]}
    print(json.dumps({"_aws": aws, "function_name": function, **fields, **named}), flush=True)
