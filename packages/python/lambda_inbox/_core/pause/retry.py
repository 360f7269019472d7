"""When SQS delivers a failed message again: later and later, or when the handler said.

We hide the message for longer before the response is sent. If that fails, the queue's own timeout holds, and nothing is lost.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..ground.errors import _chain

if TYPE_CHECKING:
    from ..outbox.relay import Log
    from ..outcome.outcomes import Judged, Outcome
    from ..settings import Settings
    from .length import Failed, Wish

# The outcomes of a message that can never succeed.
_POISON = ("poison", "mismatch")

_has_said_that_it_is_off = False


class RetryAfter(Exception):
    """Raise this to delay the message's retry by `seconds`, for example because a service is rate limiting you.

    It also works as the cause of your own error, as in `raise ... from RetryAfter(60)`. It requires the `sqs` and
    `retry_pause_max_seconds` options, and the delay only applies to SQS.
    """

    def __init__(self, seconds: float, message: str | None = None) -> None:
        if not isinstance(seconds, (int, float)) or not seconds >= 0:
            raise TypeError("RetryAfter takes a number of seconds (0 or more) as its first argument")
        # With both as its arguments, it can be copied and pickled.
        super().__init__(seconds, message or f"the handler requested a retry delay of {seconds} s")
        self.seconds = seconds

    def __str__(self) -> str:
        return str(self.args[1])


async def apply_backoff(judged: Judged, ends: float | None, settings: Settings, log: Log, is_async: bool) -> None:
    """Hides the failed messages of a batch from SQS for as long as each should wait. It never raises."""
    try:
        going_back = [(it, verdict) for it, verdict in judged if not it.state.is_done and it.record.get("receiptHandle")]
        if not going_back:
            return
        from .length import failed_of

        failed = [
            failed_of(message.record, message.group, _wish_of(verdict.outcome, message.state.error), verdict.outcome in _POISON)
            for message, verdict in going_back
        ]
        wants_backoff = any(message.needs_pause for message in failed)
        if wants_backoff and not settings.retry_pause_max_seconds:
            _log_once_that_backoff_is_disabled(log)
        retries_poison = settings.poison_retry_seconds and _has_leading_poison(failed)
        if retries_poison or (wants_backoff and settings.retry_pause_max_seconds):
            from .hide import hide

            await hide(settings, going_back[0][0].record.get("eventSourceARN"), failed, ends, is_async)
    except Exception as error:  # noqa: BLE001 - nothing here may fail the batch
        reason = str(error).partition("\n")[0]
        log(
            "warn",
            "could not set the retry delay of some failed messages, so they will be redelivered after the queue's visibility timeout, "
            "not when they should be",
            {"reason": reason},
        )


def _has_leading_poison(failed: list[Failed]) -> bool:
    """Returns whether a poison message has no unfinished message of its group ahead of it."""
    seen_groups = set()
    for message in failed:
        if message.is_poison and message.group not in seen_groups:
            return True
        if message.group is not None:
            seen_groups.add(message.group)
    return False


def _log_once_that_backoff_is_disabled(log: Log) -> None:
    global _has_said_that_it_is_off
    if _has_said_that_it_is_off:
        return
    _has_said_that_it_is_off = True
    problem = "failed messages are redelivered after the queue's visibility timeout, even if a handler requests another delay"
    log("info", f"{problem}: backoff requires the options sqs and retry_pause_max_seconds", {})


def _wish_of(outcome: Outcome, raised: BaseException | None) -> Wish:
    for error in _chain(raised):
        if isinstance(error, RetryAfter):
            return error.seconds
    # A message that has an error and did not start has met an outage. Poison and mismatches need not stay longer in the queue, nor
    # hold up their group. The others did not fail themselves.
    return "later" if outcome == "failed" or (outcome == "not_started" and raised) else None
