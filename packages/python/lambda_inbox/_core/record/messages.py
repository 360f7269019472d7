"""A record, with its key and with what has happened to it in this invocation."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from ..key.fingerprint import fingerprint_of_bytes
from ..key.key import Found, Key, Subject, by_message_id, id_of, key_of, system_attribute
from ..source.body import with_advice
from ..source.envelope import EventBridgeEnvelope, SnsEnvelope, is_s3_test_event
from ..source.events import items_of
from ..source.item import Item, Permanent, Record, _get, record_of, text_of
from ..source.middleware import as_sent, check_items, has_decoded_body, refuse_decoded
from .identify import FIXED, HUGE, LARGE, POSITIONS, check_base64, fingerprint, unwrapped
from .reading import Reading


@dataclass(init=False)
class Message:
    # If envelopes were removed, a copy with the inner body and with SNS's attributes.
    record: Record
    group: str | None = None
    key: Key | None = None
    outcome: str = "not_started"
    claimed: str = "no"
    is_duplicate: bool = False
    error: BaseException | None = None
    done: bool = False
    was_stopped: bool = False
    # Whether it must not start, so that finished messages of its batch are acknowledged first.
    is_held: bool = False
    # For create_inbox: whether it has sent the COMMIT, whether in one query with other statements, and whether it could not ask since.
    is_committing: bool = False
    is_chained: bool = False
    is_in_doubt: bool = False
    # The following are for sources other than SQS.
    item: Item | None = None
    # Why the database refused its claim.
    claim_error: Exception | None = None
    had_little_time: bool = False
    # Whether it ran from the table, and was stopped before it had most of the time.
    was_cut_short: bool = False
    # The id of its row among the parked records, unless nothing tells it from another with the same body.
    row: str | None = None
    # Whether that row was there before this batch, and whether this invocation has noted a failure in it.
    had_row: bool = False
    # How often it has started before and has not ended.
    starts: int = 0
    is_noted: bool = False
    # Whether it is stored without running: its group waits in the table, or its batch keeps ending the process.
    is_behind: bool = False
    # Whether it is parked or stored, so that the source may forget it, and whether this invocation has stored it.
    is_in_table: bool = False
    is_stored: bool = False
    # The record with its envelopes, and those that were removed.
    raw: Record = field(default_factory=dict)
    sns: SnsEnvelope | None = None
    event_bridge: EventBridgeEnvelope | None = None
    # The id as the message has it.
    found: Found | None = None
    # In hexadecimal. A message with a key lacks it if it needs none, or if a middleware has decoded the body.
    fingerprint: str | None = None
    # Whether we skip the fingerprint, because the body is large and no other can have its key.
    needs_no_hash: bool = False
    # Whether it is S3's test message, which has a key, and for which no handler runs.
    is_ignored: bool = False
    # Why it is not done, if the engine has decided its outcome.
    reason: str | None = None
    # Where a handler of exactly_once has claimed it, and whether that is another database than the one that we ask.
    database: str = ""
    is_elsewhere: bool = False
    # For a bulk handler: the set that it stands for, and the call that claims that set, given the seconds left and the wait in ms.
    members: Sequence[Message] = ()
    claim_sql: Callable[[float, int], str] | None = None

    def __init__(self, record: Record, group: str | None = None, key: Key | None = None, **fields: Any):
        # The other fields read their defaults from the class. To set them all would take a fifth of the time for reading a record.
        self.record, self.group, self.key, self.raw = record, group, key, record
        for name, value in fields.items():
            setattr(self, name, value)

    @property
    def is_open(self) -> bool:
        """Whether the source must deliver it again."""
        return not self.done and not self.is_in_table

    @property
    def is_parked(self) -> bool:
        return self.is_in_table and not self.is_stored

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
            "this event is not from SQS: it has no Records, or one without a messageId; nor is it from Kinesis, DynamoDB, Kafka or "
            "Amazon MQ"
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
        # S3's test message lacks the key's field. Each queue may get a copy, so its key is the MessageId.
        message.is_ignored = reading.ignores_s3_test_events and is_s3_test_event(subject.text)
        if reading.envelopes and not message.is_ignored:
            subject = unwrapped(subject, reading.envelopes)
            message.record, message.sns, message.event_bridge = subject.record, subject.sns, subject.event_bridge
        message.found = id_of(subject, by_message_id if message.is_ignored else reading.find)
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
        message.outcome, message.error = "poison", ValueError(with_advice(str(error), subject.record))
    return message
