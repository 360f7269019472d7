"""Reads an event into messages. It is the same for each engine."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Literal

from ..ground.errors import redact_urls
from ..key.fingerprint import fingerprint_of_bytes
from ..key.key import Found, Key, Subject, by_message_id, id_of, key_of, system_attribute
from ..key.probe import id_of_probe
from ..source.body import with_advice
from ..source.envelope import EventBridgeEnvelope, SnsEnvelope, is_s3_test_event
from ..source.events import items_of
from ..source.item import Item, Permanent, Record, _get, record_of, text_of
from ..source.middleware import as_sent, check_items, has_decoded_body, refuse_decoded
from .identify import FIXED, HUGE, LARGE, POSITIONS, check_base64, fingerprint, unwrapped
from .reading import Reading
from .state import State


class ParkingState:
    """What the table of parked records knows of a record that is not from SQS. Only streams/parking/ writes it."""

    # How often it has started before and has not ended.
    starts = 0
    # How the table keeps it, so that its source may forget it. One that an earlier delivery has stored counts as parked.
    place: Literal["parked", "stored"] | None = None
    # Whether this invocation has noted a failure.
    is_noted = False
    # Whether it is stored without running: its group waits in the table, or its batch keeps ending the process.
    is_behind = False
    # Whether its turn was too short to blame it for a stop.
    had_little_time = False
    # Whether it ran from the table, and was stopped before it had most of the time.
    was_cut_short = False

    def __init__(self, row: str | None, had_row: bool = False):
        # The id of its row, unless nothing tells it from another record with the same body; and whether that was there before this batch.
        self.row, self.had_row = row, had_row


class Message:
    """Most fields read their defaults from the class, which saves a large batch much time."""

    # The envelopes that were removed.
    sns: SnsEnvelope | None = None
    event_bridge: EventBridgeEnvelope | None = None
    # The id as the message has it.
    found: Found | None = None
    # In hexadecimal. A message with a key lacks it if it needs none, or if a middleware has decoded the body.
    fingerprint: str | None = None
    # Whether we skip the fingerprint, because the body is large and no other can have its key.
    needs_no_hash: bool = False
    # Whether it is a probe or S3's test message, which has a key, and for which no handler runs.
    is_ignored: bool = False
    parking: ParkingState | None = None
    # For a bulk handler: the set that it stands for, and the call that claims that set, given the seconds left and the wait in ms.
    members: Sequence[Message] = ()
    claim_sql: Callable[[float, int], str] | None = None

    def __init__(self, record: Record, group: str | None = None, key: Key | None = None, *, item: Item | None = None):
        # If envelopes are removed, `record` becomes a copy with the inner body and with SNS's attributes.
        self.record = self.raw = record
        # Only sources other than SQS have an item.
        self.group, self.key, self.item, self.state = group, key, item, State()

    @property
    def is_open(self) -> bool:
        """Whether the source must deliver it again."""
        return not self.state.is_done and not (self.parking and self.parking.place)

    @property
    def place(self) -> Literal["parked", "stored"] | None:
        return self.parking.place if self.parking else None

    @property
    def is_behind(self) -> bool:
        return self.parking is not None and self.parking.is_behind

    @property
    def is_noted(self) -> bool:
        return self.parking is not None and self.parking.is_noted

    @property
    def row(self) -> str | None:
        return self.parking.row if self.parking else None

    @property
    def receives(self) -> int:
        """How often SQS has delivered it. For other sources it is one more than the failures that we have noted."""
        count = system_attribute(self.record, "ApproximateReceiveCount")
        return (int(count[:18]) or 1) if count.isdecimal() else 1


def read_event(event: object, reading: Reading) -> tuple[list[Message], bool]:
    """The messages of an event from any source, and whether that source takes no single record back."""
    event = as_sent(event)
    if (items := items_of(event, reading.partition_order)) is None:
        return _read(event, reading), False
    check_items(items, reading.needs_text)
    return [read_item(item, position, reading) for position, item in enumerate(items)], True


def read_item(item: Item, position: int, reading: Reading) -> Message:
    message = _message(record_of(item, position), reading, item)
    message.group = message.record["attributes"].get("MessageGroupId")
    return message


def _read(event: object, reading: Reading) -> list[Message]:
    records = event.get("Records") if isinstance(event, dict) else None
    if not isinstance(records, list) or not all(_get(record, "messageId") for record in records):
        raise TypeError(
            "this event is not from SQS, Kinesis, DynamoDB, Kafka or Amazon MQ: it has no Records, or a record has no messageId"
        )
    if reading.needs_text and any(map(has_decoded_body, records)):
        refuse_decoded()
    messages = [_message(record, reading) for record in records]
    if any(str(record.get("eventSourceARN")).endswith(".fifo") for record in records):
        # If one record does not name its group, all are one group, because it might belong to any.
        are_known = all(_get(record.get("attributes"), "MessageGroupId") is not None for record in records)
        for message in messages:
            message.group = system_attribute(message.record, "MessageGroupId") if are_known else ""
    return messages


def _message(record: Record, reading: Reading, item: Item | None = None) -> Message:
    message, subject = Message(record, item=item), Subject(record, record, item, text_of(record))
    try:
        probe = id_of_probe(subject)
        # S3's test message lacks the key's field. Each queue may get a copy, so its key is the MessageId.
        message.is_ignored = bool(probe) or (reading.ignores_s3_test_events and is_s3_test_event(subject.text))
        if reading.envelopes and not message.is_ignored:
            subject = unwrapped(subject, reading.envelopes)
            message.record, message.sns, message.event_bridge = subject.record, subject.sns, subject.event_bridge
        message.found = probe or id_of(subject, by_message_id if message.is_ignored else reading.find)
        check_base64(subject)
        message.key = key_of(message.found, subject)
        # A key from a field can have any scope.
        is_given, system = message.key.is_weak or not message.found.field, message.key.source.partition(":")[0]
        length = len(subject.text or "") if is_given and not reading.hashes_all else 0
        message.needs_no_hash = length > LARGE and system in FIXED
        if length > HUGE and system in POSITIONS:
            message.fingerprint = fingerprint_of_bytes(subject.record.get("bytes", b""))
        elif not message.needs_no_hash:
            message.fingerprint = fingerprint(subject, message.found, reading)
    except (ValueError, Permanent) as error:
        message.state.note_defect(with_advice(redact_urls(str(error)), subject.record))
    return message
