"""Names what has happened to a message, in the words that Rust has for it."""

from __future__ import annotations

from typing import NamedTuple

from ..ground.errors import BoundaryViolation, Duplicate, first_line, is_disconnect, real_error, sqlstate
from ..key.key import cause_of_mismatch
from ..record.messages import Message
from .invocation import Invocation
from .turns import HELD

BUSY = "another delivery of the same message is at work on it, or another transaction locks the inbox's table"
BEHIND = "it waits behind an earlier record of its group, and runs after it"
KEEPS_ENDING = "its batch keeps ending the process, and its broker would soon give it up"
NOT_STARTED = "too little time was left to start it, or an earlier message of its group did not finish"

ONE_EACH = 'make one function for each database, as the guide "Several databases" shows'
UNCOMMITTED = (
    "BoundaryViolation: the transaction has ended without an error, but has not committed; does the adapter commit? If the client chooses "
    f"between several databases, we have asked the wrong one: {ONE_EACH}"
)
KEY_GONE = (
    "the claim has found its key, but the next query has not. If that repeats, the client chooses between several databases or reads a replica: "
    f"{ONE_EACH}"
)
ELSEWHERE = (
    "comes back, because the handler has claimed it in another database than the one that `query` asks, so its commit is never seen: "
    f"let both use the same primary, or {ONE_EACH}"
)
UNCLAIMED = (
    "comes back AND ITS EFFECT HAPPENS AGAIN, because the handler did not call claim, or did not await it: call it first in the "
    "transaction, or call claim.nothing() if there is nothing to do"
)
CLAIM_UNCOMMITTED = (
    "comes back, because its claim has not committed although the handler returned: is a COMMIT, an await or autocommit missing, or "
    "was an SQL error ignored? If the work ran on another connection than the claim, IT HAPPENS AGAIN"
)


class Mismatch(Exception):
    pass


class Verdict(NamedTuple):
    # processed, ignored, duplicate, mismatch, busy, not_started, failed, poison or unknown.
    outcome: str
    reason: str | None = None
    # Whether somebody must mend the handler.
    is_bug: bool = False
    # Whether the handler has ended or broken its transaction.
    is_violation: bool = False
    # Whether the log should show where the error was raised.
    has_frames: bool = False


PROCESSED = Verdict("processed")
DUPLICATE = Verdict("duplicate", "committed by an earlier delivery")


def judge(message: Message, runs_transactions: bool) -> Verdict:
    outcome, error = message.outcome, message.error
    if message.reason:
        return Verdict(outcome, message.reason)
    if outcome == "mismatch":
        return Verdict(outcome, str(error))
    if message.done:
        return _committed_by_us(message) if runs_transactions else _committed_by_handler(message)
    if outcome == "poison":
        return Verdict(outcome, first_line(error).removeprefix("Permanent: ") if error is not None and message.key else str(error))
    if outcome == "not_started":
        waits = why_behind(message) if message.is_behind else HELD if message.is_held else NOT_STARTED
        without_error = "an earlier delivery has parked it, or stored it" if message.is_parked else waits
        return Verdict(outcome, without_error if error is None else f"the database or its pool gave no claim: {first_line(error)}")
    if error is not None and sqlstate(message.claim_error) == "55P03":
        return Verdict("busy", BUSY)
    if runs_transactions:
        return _rolled_back(message)
    if message.is_elsewhere:
        return Verdict("failed", ELSEWHERE, is_bug=True, is_violation=True)
    if error is not None:
        return Verdict("failed", first_line(error), has_frames=True)
    return Verdict("failed", CLAIM_UNCOMMITTED if message.claimed == "yes" else UNCLAIMED, is_bug=True, is_violation=True)


def note_mismatch(invocation: Invocation, message: Message) -> None:
    """On SQS, exactly_once skips a mismatch by default, so that an upgrade makes no dead letters. It skips none that its handler
    has rejected."""
    chosen = invocation.settings.mismatch
    policy = chosen or ("report" if invocation.runs_transactions or message.item else "skip")
    was_rejected = not chosen and message.claimed == "no" and message.error is not None
    message.outcome, message.done = "mismatch", policy == "skip" and not was_rejected
    message.error = Mismatch(f"the same key was committed for another body: {cause_of_mismatch(message.key)}")


def why_behind(message: Message) -> str:
    return KEEPS_ENDING if message.group is None else BEHIND


def _committed_by_us(message: Message) -> Verdict:
    if not message.is_committing:
        return DUPLICATE
    if message.is_ignored:
        return Verdict("ignored", "S3's test message: there is nothing to do")
    # The error of a plain driver is that of the next claim. Below an ORM it may be from a hook of the user's.
    error = None if message.error is None or message.is_chained or is_disconnect(message.error) else message.error
    return _processed(error)


def _committed_by_handler(message: Message) -> Verdict:
    if message.outcome == "ignored" and message.claimed == "no":
        return Verdict("ignored")
    if message.is_duplicate and (message.error is None or not isinstance(real_error(message.error), Duplicate)):
        return Verdict("duplicate", "the handler went on after claim: do not catch its error", is_bug=True)
    return DUPLICATE if message.is_duplicate or message.claimed != "yes" else _processed(message.error)


def _processed(error: BaseException | None) -> Verdict:
    if error is None:
        return PROCESSED
    return Verdict("processed", f"has committed, and failed afterwards: {first_line(error)}", is_bug=True, has_frames=True)


def _rolled_back(message: Message) -> Verdict:
    error = message.error
    if isinstance(error, BoundaryViolation):
        return Verdict("failed", first_line(error), is_bug=True, is_violation=True)
    if message.is_duplicate and not message.is_in_doubt:
        return Verdict("unknown", KEY_GONE, is_bug=True)
    if message.is_duplicate or (message.is_committing and (message.is_in_doubt or message.was_stopped or is_disconnect(error))):
        why = "the database could not say what has committed" if error is None else first_line(error)
        return Verdict("unknown", f"{why}; the next delivery finds out")
    if error is None:
        return Verdict("failed", UNCOMMITTED, is_bug=True, is_violation=True)
    return Verdict("failed", first_line(error), has_frames=message.claimed == "yes" and not message.is_committing)
