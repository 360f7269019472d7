"""A message as a handler of create_inbox sees it."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timezone
from typing import Any, Generic, Protocol, TypeVar

from ..key.key import Key, idempotency_key, system_attribute
from ..source.body import attributes_of
from ..source.envelope import EventBridgeEnvelope, SnsEnvelope
from ..source.item import Record, _decode, _get, text_of
from .messages import Message

Body_co = TypeVar("Body_co", covariant=True)


@dataclass(frozen=True, repr=False)
class InboxMessage(Generic[Body_co]):
    """The message that a handler receives."""

    body: Body_co
    """The parsed JSON, as returned by your schema."""
    id: str
    """The SQS MessageId. If the producer sends the message again, the copy has a different one."""
    key: Key
    """The key by which the inbox detects duplicates of this message."""
    idempotency_key: str
    """A UUID to pass to the services that you call. Every delivery of the message has the same one."""
    attributes: dict[str, str]
    """The string message attributes, including those of an SNS envelope. For other sources, these are the record's headers."""
    group: str | None
    """The message group, such as the MessageGroupId of a FIFO queue."""
    receive_count: int
    """How many times the message has been delivered, starting at 1."""
    sent_at: datetime | None
    sns: SnsEnvelope | None
    """The SNS envelope, if `unwrap` removed one."""
    event_bridge: EventBridgeEnvelope | None
    """The EventBridge envelope, if `unwrap` removed one."""
    record: Record
    """The original record from Lambda's event. Records from other sources are converted to the SQS format, and also have "bytes"."""
    context: Any
    """The Lambda context."""
    text: str
    """The body as a string, without its envelopes."""

    @property
    def kafka_key(self) -> bytes | None:
        """The exact bytes of a Kafka record's key. The schema registry ids are in record["attributes"]."""
        key = _get(self.record.get("attributes"), "KafkaKey")
        return None if key is None else _decode(key)


class _BinaryMessage(InboxMessage[Any]):
    """Its body is no text, so the handler must read record["bytes"]. The record raises an error that says so."""

    def __getattribute__(self, name: str) -> Any:
        return self.record["body"] if name in ("body", "text") else super().__getattribute__(name)


class _Invocation(Protocol):
    consumer: str
    context: Any


def message_for(message: Message, body: Any, invocation: _Invocation) -> InboxMessage[Any]:
    record, key = message.record, message.key
    assert key, "no handler runs for a message without a key"
    receives, sent = system_attribute(record, "ApproximateReceiveCount"), system_attribute(record, "SentTimestamp")
    text = text_of(record)
    return (_BinaryMessage if text is None else InboxMessage)(
        body=body,
        id=record["messageId"],
        key=key,
        idempotency_key=idempotency_key(invocation.consumer, key),
        attributes=attributes_of(record),
        group=system_attribute(record, "MessageGroupId") or None,
        receive_count=int(receives) if receives.isdecimal() else 1,
        sent_at=datetime.fromtimestamp(int(sent) / 1000, timezone.utc) if sent.isdecimal() and len(sent) <= 14 else None,
        sns=message.sns,
        event_bridge=message.event_bridge,
        record=message.raw,
        context=invocation.context,
        text=text or "",
    )


class Cause(Protocol):
    """A message in one run of a bulk handler."""

    message: Message

    @property
    def trace(self) -> str: ...
    def count(self, destination: str) -> str: ...


class _LazyMessage(InboxMessage[Any]):
    """Most bulk handlers read only the body. The other fields would take a sixth of our time, so we make them at their first use."""

    def __getattr__(self, name: str) -> Any:
        if name not in self.__dataclass_fields__:
            raise AttributeError(f"'InboxMessage' object has no attribute {name!r}")
        vars(self).update(vars(message_for(self._origin.message, self.body, self._origin)))
        return vars(self)[name]


def origin_of(given: object) -> Cause | None:
    """None if it was given to a handler of one message."""
    if not isinstance(given, InboxMessage):
        raise TypeError("caused_by takes one of the messages that the handler received")
    if isinstance(given, _LazyMessage) and "_origin" not in vars(given):
        raise TypeError("pass the message that the handler received, not a copy from dataclasses.replace")
    return vars(given).get("_origin")
