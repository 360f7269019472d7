"""What we tell the table of parked records about a record that has not committed."""

from __future__ import annotations

import time

from ...ground.deadline import RESERVE
from ...ground.errors import could_not_connect, sqlstate
from ...outcome.outcomes import Outcome
from ...record.messages import Message, ParkingState
from ...source.item import Item

# Kinesis and DynamoDB may discard a record after 24 hours, and the template's mapping gives it up after 23. In seconds.
AGE_MAX = 20 * 3600

# A handler that is stopped has failed only if it had the function's time divided by this. Otherwise no record is parked for it.
TURNS_FAIR = 10

# The same for a record that is due, which one failure parks again. The first to start gets more, unless it starts late.
TURNS_FAIR_IF_DUE = 3

# A stored record that is stopped has failed only if it had this part of the handlers' time.
MOST = 0.8


def parking_of(message: Message) -> ParkingState:
    assert message.parking, "each record gets it before its batch runs"
    return message.parking


def is_given_up_soon(item: Item | None) -> bool:
    """Whether its broker gives the whole batch up after a few deliveries. RabbitMQ's quorum queues count them in a header."""
    return item is not None and (item.source == "activemq" or (item.source == "rabbitmq" and "x-delivery-count" in item.headers))


def weigh_stop(message: Message, limit: float, total: float, *, is_hurried: bool, was_due: bool) -> None:
    """Notes how much the stop of a handler says about its record. If it was hurried, it may be merely slow."""
    parking = parking_of(message)
    parking.had_little_time = is_hurried or limit < ((total - RESERVE) / TURNS_FAIR_IF_DUE if was_due else total / TURNS_FAIR)
    parking.was_cut_short = was_due and limit < (total - RESERVE) * MOST


def blame_of(message: Message, outcome: Outcome) -> str | None:
    """None if the record is not to blame."""
    if outcome in ("poison", "mismatch"):
        return "hopeless"
    if outcome == "not_started" or not _is_at_fault(message):
        return None
    return "cut_short" if parking_of(message).was_cut_short else "failed"


def _is_at_fault(message: Message) -> bool:
    """Lack of time, another delivery or an outage says nothing about the record."""
    if not (attempt := message.state.attempt) or attempt.stage == "opening":
        return False
    if attempt.was_stopped:
        return not parking_of(message).had_little_time
    if attempt.error is not None and attempt.claim_error:
        # The handler has called claim twice, or outside of a transaction.
        return sqlstate(attempt.claim_error) in ("25000", "25P01")
    # The database has worked for the claim, so the record may be why the connection was lost.
    if attempt.is_past_claim:
        return True
    # No connection, too many of them, a shutdown, or a standby.
    return not could_not_connect(attempt.error) and not sqlstate(attempt.error).startswith(("080", "53300", "57P", "25006"))


def is_expiring(item: Item | None) -> bool:
    """Whether its source would soon discard it. A producer's time says nothing about that."""
    return is_given_up_soon(item) or bool(item and item.has_a_true_time and item.sentAt and time.time() - item.sentAt / 1000 > AGE_MAX)


def expiring(messages: list[Message]) -> list[Message]:
    """The records that are noted although they have not failed, because their source does not ask why. Only the first open record of a
    group counts, so that no later one is stored before it."""
    firsts: dict[str | int, Message] = {}
    for position, message in enumerate(messages):
        if message.is_open or message.place == "stored":
            firsts.setdefault(position if message.group is None else message.group, message)
    return [it for it in firsts.values() if it.row and not it.is_noted and not it.is_behind and is_expiring(it.item)]
