"""A record, with its key and with what has happened to it in this invocation."""

from __future__ import annotations

import random
from dataclasses import dataclass

from ._item import Item, Record, record_of
from ._key import Key, _get, key_of, system_attribute
from ._source import items_of


@dataclass
class Message:
    record: Record
    group: str | None = None
    key: Key | None = None
    outcome: str = "not_started"
    claimed: str = "no"
    is_duplicate: bool = False
    error: BaseException | None = None
    done: bool = False
    was_stopped: bool = False
    # The following are for sources other than SQS.
    item: Item | None = None
    # Why the database refused its claim.
    claim_error: Exception | None = None
    had_little_time: bool = False
    # The id of its row among the parked records, unless nothing tells it from another with the same body.
    row: str | None = None
    # Whether that row was there before this batch, and whether this invocation has noted a failure in it.
    had_row: bool = False
    is_noted: bool = False
    is_parked: bool = False

    @property
    def is_open(self) -> bool:
        """Whether the source must deliver it again."""
        return not self.done and not self.is_parked


def read_event(event: object, attribute: str | None) -> tuple[list[Message], bool]:
    """The messages of an event from any source, and whether that source takes no single record back."""
    if (items := items_of(event)) is None:
        return _read(event, attribute), False
    return [read_item(item, position, attribute) for position, item in enumerate(items)], True


def read_item(item: Item, position: int, attribute: str | None) -> Message:
    message = _message(record_of(item, position), attribute, item)
    message.group = message.record["attributes"].get("MessageGroupId")
    return message


def _read(event: object, attribute: str | None) -> list[Message]:
    records = event.get("Records") if isinstance(event, dict) else None
    if not isinstance(records, list) or not all(_get(record, "messageId") for record in records):
        raise TypeError(
            "this event is not from SQS: it has no Records, or one without a messageId; nor is it from Kinesis, DynamoDB, Kafka or "
            "Amazon MQ"
        )
    messages = [_message(record, attribute) for record in records]
    if any(str(record.get("eventSourceARN")).endswith(".fifo") for record in records):
        # If one record does not name its group, all are one group, because it might belong to any.
        are_known = all(_get(record.get("attributes"), "MessageGroupId") is not None for record in records)
        for message in messages:
            message.group = system_attribute(message.record, "MessageGroupId") if are_known else ""
    return messages


def _message(record: Record, attribute: str | None, item: Item | None = None) -> Message:
    message = Message(record, item=item)
    try:
        if item and "bytes" not in record:
            raise ValueError("its data is not base64")
        message.key = key_of(record, attribute, item)
    except ValueError as error:
        message.outcome, message.error = "poison", error
    return message


def _place(message: Message) -> float:
    """Suspects run after the others, in random order."""
    return 1 + random.random() if _is_suspect(message) else 0


def _is_suspect(message: Message) -> bool:
    """From its third delivery on, a message is a suspect: its handler may never end."""
    receives = system_attribute(message.record, "ApproximateReceiveCount")
    return receives.isdecimal() and float(receives) >= 3
