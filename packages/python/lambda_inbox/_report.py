"""Writes each message's outcome to the log, and counts the outcomes for CloudWatch."""

from __future__ import annotations

import json
import logging
import os
import time
import traceback

from ._handler import Duplicate
from ._messages import Message
from ._setup import first_line, printable

log = logging.getLogger("lambda_inbox")


def _explain(consumer: str, message: Message) -> None:
    """Names the outcome of a message, and logs what a person should know."""
    id, error, outcome = printable(message.record["messageId"]), message.error, message.outcome

    def say(text: str) -> None:
        log.error("%s, message %s %s", consumer, id, text)

    if message.done and (outcome != "ignored" or message.claimed != "no"):
        is_duplicate = outcome == "not_started" or message.is_duplicate
        message.outcome = "duplicates" if is_duplicate else "processed"
        if not is_duplicate:
            if error is not None:
                say(f"has committed, and failed afterwards: {_text(error)}")
        elif outcome == "not_started" or isinstance(error, Duplicate):
            log.info("%s, message %s was processed before, and is skipped", consumer, id)
        else:
            say("was processed before, and is skipped, but the handler went on after claim: do not catch its error")
    elif outcome == "poison":
        say(f"can never be processed: {first_line(error) if error is not None and message.key else error}")
    elif error is not None:
        message.outcome = "failed"
        before = " before it was claimed; if the handler had committed anything by then, IT HAPPENS AGAIN"
        say(f"failed{'' if message.is_parked else ' and comes back'}{before if message.claimed != 'yes' else ''}: {_text(error)}")
    elif outcome == "processed" or (outcome == "ignored" and not message.done):
        message.outcome = "boundary_violations"
        if message.claimed != "yes":
            say(
                "comes back AND ITS EFFECT HAPPENS AGAIN, because the handler did not call claim, or did not await it: call "
                "it first in the transaction, or call claim.nothing() if there is nothing to do"
            )
        else:
            say(
                "comes back, because its claim has not committed although the handler returned: is a COMMIT, an await or "
                "autocommit missing, or was an SQL error ignored? If the work ran on another connection than the claim, IT "
                "HAPPENS AGAIN"
            )
    if message.is_parked and message.is_noted:
        log.error("%s, %s: record parked: see `inboxctl parked`", consumer, id)
    elif message.is_parked:
        say("is skipped, because an earlier delivery has parked it")


def _warn_of_nil(consumer: str, messages: list[Message]) -> None:
    if any(message.key and message.key.is_weak for message in messages):
        log.warning(
            "%s: the id is an all-zero UUID, which does not tell messages apart; such messages are keyed by the id that AWS "
            "gave them, so a producer's retry is booked again: let the producer set a new id for each event",
            consumer,
        )


def _text(error: BaseException) -> str:
    frames = "".join(traceback.format_tb(error.__traceback__)[-5:])
    return f"{first_line(error)}\n{frames}"


def _count(consumer: str, outcomes: list[str]) -> None:
    """Writes a line from which CloudWatch counts outcomes, for the alarms of lambda-inbox's template."""
    function = os.environ.get("AWS_LAMBDA_FUNCTION_NAME")
    if not function:
        return
    counts = {f"lambda_inbox.inbox.{outcome}": outcomes.count(outcome) for outcome in dict.fromkeys(outcomes)}
    metrics = [{"Name": name, "Unit": "Count"} for name in counts]
    definition = {"Namespace": "lambda-inbox", "Dimensions": [["function_name"]], "Metrics": metrics}
    aws = {"Timestamp": round(1000 * time.time()), "CloudWatchMetrics": [definition]}
    print(json.dumps({"_aws": aws, "function_name": function, "consumer": consumer, **counts}), flush=True)
