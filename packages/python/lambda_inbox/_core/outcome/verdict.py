"""The one place that names a message's outcome. It reads the message's state, and changes nothing."""

from __future__ import annotations

from collections.abc import Callable

from ..ground.errors import BoundaryViolation, Duplicate, first_line, is_disconnect, is_unstorable, real_error, sqlstate
from ..record.messages import Message
from ..record.state import Attempt, Obstacle
from ..source.item import Permanent
from .actions import BUSY_STATES
from .outcomes import Judged, Outcome, Verdict

# What an attempt means depends on who sends the COMMIT.
JudgeAttempt = Callable[[Message, Attempt], Verdict]

WHY_POSTPONED = "so that finished messages in the batch are acknowledged first; an earlier invocation probably timed out or crashed"
POSTPONED = f"the message is postponed to its next delivery, {WHY_POSTPONED}"
IN_THE_TABLE = "an earlier delivery has parked it or stored it for a retry"
BUSY = "another delivery of the same message is in progress, or another transaction has locked the inbox's table"
BEHIND = "the record is queued behind an earlier record of its group"
KEEPS_ENDING = "the batch keeps crashing the process, and the broker would soon discard this record"
NO_TIME = "too little time was left to start it"
GROUP_BLOCKED = "an earlier message of its group did not finish, so this message waits to preserve the order"

UNGUARDED = (
    "the handler ended the transaction itself, but the message's key was stored. If the inbox's trigger is disabled, ONLY A PART "
    "OF ITS WORK MAY HAVE COMMITTED: check its effect, and run the migrations"
)
ONE_EACH = "use one function for each database (see docs/guide/scaling.md#several-databases)"
UNCOMMITTED = (
    "BoundaryViolation: the transaction ended without an error, but did not commit; does the adapter commit? If the client chooses "
    f"between several databases, the inbox queried the wrong one: {ONE_EACH}"
)
KEY_GONE = (
    "the claim found the message's key, but the next query did not. If this keeps happening, the client chooses between several "
    f"databases or reads a replica: {ONE_EACH}"
)
ELSEWHERE = (
    "comes back, because the handler has claimed it in another database, not the one that `query` uses, so the inbox never sees the "
    f"commit: connect both to the same primary, or {ONE_EACH}"
)
UNCLAIMED = (
    "comes back AND ITS EFFECT HAPPENS AGAIN, because the handler did not call claim, or did not await it: call it first in the "
    "transaction, or call claim.nothing() if there is nothing to do"
)
CLAIM_UNCOMMITTED = (
    "comes back, because its claim has not committed although the handler returned: is a COMMIT, an await or autocommit missing, or "
    "was an SQL error ignored? If the work ran on a different connection from the claim, IT HAPPENS AGAIN"
)

BY_OBSTACLE: dict[Obstacle, Outcome] = {"unserved": "not_started", "contended": "busy", "aborted": "failed", "unconfirmed": "unknown"}

PROCESSED = Verdict("processed")
DUPLICATE = Verdict("duplicate", "committed by an earlier delivery")


def judge_batch(messages: list[Message], judge_attempt: JudgeAttempt) -> Judged:
    """Why a message has not started depends on the others."""
    attempts = (message.state.attempt for message in messages)
    outage = next((attempt.reason for attempt in attempts if attempt and attempt.is_outage), None)
    judged = []
    blocked_groups = set()
    for message in messages:
        why_not_started = GROUP_BLOCKED if message.group in blocked_groups else outage or NO_TIME
        judged.append((message, judge(message, judge_attempt, why_not_started)))
        if message.group is not None and message.is_open:
            blocked_groups.add(message.group)
    return judged


def judge(message: Message, judge_attempt: JudgeAttempt, why_not_started: str = NO_TIME) -> Verdict:
    state, parking = message.state, message.parking
    if parking and parking.is_behind and not state.is_done:
        return Verdict("not_started", why_behind(message))
    if parking and parking.place and not parking.is_noted:
        return Verdict("not_started", IN_THE_TABLE)
    if state.is_mismatch:
        return Verdict("mismatch", str(state.error))
    if state.is_refused:
        return Verdict("failed", str(state.error))
    if attempt := state.attempt:
        return Verdict(BY_OBSTACLE[attempt.obstacle], attempt.reason) if attempt.obstacle else judge_attempt(message, attempt)
    if state.is_done:
        return DUPLICATE
    if state.error is not None:
        return Verdict("poison", str(state.error))
    return Verdict("not_started", POSTPONED if state.is_postponed else why_not_started)


def if_inbox_commits(message: Message, attempt: Attempt) -> Verdict:
    state, stage, error = message.state, attempt.stage, attempt.error
    if state.is_done:
        if isinstance(error, BoundaryViolation) and error.args == BoundaryViolation.ended().args:
            return Verdict("duplicate", UNGUARDED, is_bug=True)
        if not attempt.has_tried_to_commit:
            return DUPLICATE
        if message.is_ignored:
            return Verdict("ignored", "this is a probe or S3's test message, so there is nothing to process")
        if error is None:
            return PROCESSED
        # On a connection that we hold, the error is that of the next claim. Otherwise it may be from a hook of the user's.
        is_ours = attempt.is_chained or attempt.was_stopped or (is_disconnect(error) and not isinstance(error, OSError))
        return PROCESSED if is_ours else _failed_afterwards(error)
    if error is not None and is_hopeless(message):
        return _poison(error)
    if is_busy(attempt):
        return Verdict("busy", BUSY)
    if isinstance(error, BoundaryViolation):
        return _violation(first_line(error), "failed")
    if stage == "known" and not state.is_in_doubt:
        return Verdict("unknown", KEY_GONE, is_bug=True)
    if stage == "known" or (attempt.has_tried_to_commit and (state.is_in_doubt or attempt.was_stopped or is_disconnect(error))):
        why = "the database could not confirm the commit" if error is None else first_line(error)
        return Verdict("unknown", f"{why}; the next delivery will check")
    if error is None:
        return _violation(UNCOMMITTED, "failed")
    return Verdict("failed", first_line(error) + attempt.reason, has_frames=stage == "claimed")


def if_handler_commits(message: Message, attempt: Attempt) -> Verdict:
    stage, error = attempt.stage, attempt.error
    if message.state.is_done:
        if stage == "declined":
            return Verdict("ignored")
        if stage == "known" and (error is None or not isinstance(real_error(error), Duplicate)):
            return Verdict("duplicate", "the handler continued after claim: do not catch its error", is_bug=True)
        if stage != "claimed":
            return DUPLICATE
        return PROCESSED if error is None else _failed_afterwards(error)
    if error is not None and is_hopeless(message):
        return _poison(error)
    if is_busy(attempt):
        return Verdict("busy", BUSY)
    if attempt.is_elsewhere:
        return _violation(ELSEWHERE)
    if error is not None:
        return Verdict("failed", first_line(error), has_frames=True)
    return _violation(CLAIM_UNCOMMITTED if attempt.is_past_claim else UNCLAIMED)


def is_hopeless(message: Message) -> bool:
    """Whether a message that has run can never succeed: its handler says so, or the database cannot store its key."""
    if not (attempt := message.state.attempt) or attempt.error is None:
        return False
    return isinstance(real_error(attempt.error), Permanent) or is_unstorable(attempt.claim_error)


def is_busy(attempt: Attempt) -> bool:
    return attempt.error is not None and sqlstate(attempt.claim_error) in BUSY_STATES


def why_behind(message: Message) -> str:
    return KEEPS_ENDING if message.group is None else BEHIND


def _poison(error: BaseException) -> Verdict:
    return Verdict("poison", first_line(error).removeprefix("Permanent: "))


def _violation(why: str, *other_metrics: str) -> Verdict:
    return Verdict("failed", why, is_bug=True, metrics=(*other_metrics, "boundary_violations"))


def _failed_afterwards(error: BaseException) -> Verdict:
    return Verdict("processed", f"has committed, but the handler failed afterwards: {first_line(error)}", is_bug=True, has_frames=True)
