"""What we tell the table of parked records about a record that has not committed."""

from __future__ import annotations

import time

from ...ground.errors import could_not_connect, sqlstate
from ...record.messages import Message
from ...source.item import Item

# Kinesis and DynamoDB may discard a record after 24 hours, and the template's mapping gives it up after 23. In seconds.
AGE_MAX = 20 * 3600


def is_given_up_soon(item: Item | None) -> bool:
    """Whether its broker gives the whole batch up after a few deliveries. RabbitMQ's quorum queues count them in a header."""
    return item is not None and (item.source == "activemq" or (item.source == "rabbitmq" and "x-delivery-count" in item.headers))


def is_at_fault(message: Message) -> bool:
    """Lack of time, another delivery or an outage says nothing about the record."""
    if message.outcome == "not_started":
        return False
    if message.was_stopped:
        return not message.had_little_time
    if message.error is not None and message.claim_error:
        # The handler has called claim twice, or outside of a transaction.
        return sqlstate(message.claim_error) in ("25000", "25P01")
    # The database has worked for the claim, so the record may be why the connection was lost.
    if message.claimed == "yes":
        return True
    # No connection, too many of them, a shutdown, or a standby.
    return not could_not_connect(message.error) and not sqlstate(message.error).startswith(("080", "53300", "57P", "25006"))


def is_expiring(item: Item | None) -> bool:
    """Whether its source would soon discard it. A producer's time says nothing about that."""
    return is_given_up_soon(item) or bool(item and item.has_a_true_time and item.sentAt and time.time() - item.sentAt / 1000 > AGE_MAX)


def expiring(messages: list[Message]) -> list[Message]:
    """The records that are noted although they have not failed, because their source does not ask why. Only the first open record of a
    group counts, so that no later one is stored before it."""
    firsts: dict[str | int, Message] = {}
    for position, message in enumerate(messages):
        if message.is_open or message.is_stored:
            firsts.setdefault(position if message.group is None else message.group, message)
    return [it for it in firsts.values() if it.row and not it.is_noted and not it.is_behind and is_expiring(it.item)]
