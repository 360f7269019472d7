"""Removes the envelopes of SNS and EventBridge, by the rules of Rust's envelope/. The user declares them. We never guess, because a
producer's own body may look like an envelope. No error quotes the body."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import Any, NamedTuple

from ..ground.json import is_object, is_text, tree_of, without_bom, written
from .item import Record

# What the extended clients of SQS put before a pointer to S3, and the attributes with which they mark one that has no tag.
TAGS = ("com.amazon.sqs.javamessaging.MessageS3Pointer", "software.amazon.payloadoffloading.PayloadS3Pointer")
MARKS = ("ExtendedPayloadSize", "SQSLargePayloadSize")


class SnsAttribute(NamedTuple):
    data_type: str
    # It is in base64 if the type is Binary.
    value: str


class SnsEnvelope(NamedTuple):
    """An SNS notification, without its message. Its id is the same for every subscription, and for SNS's own retries."""

    message_id: str
    topic_arn: str
    subject: str | None
    timestamp: str | None
    attributes: dict[str, SnsAttribute]


class EventBridgeEnvelope(NamedTuple):
    """An EventBridge event, without its detail. A retry and a replay keep its id."""

    id: str
    # For an event of PutRawEvents, the source is "eventbridge" and the type is empty.
    source: str
    detail_type: str
    time: str | None
    account: str | None = None
    replay_name: str | None = None


def open_sns(text: str | None) -> tuple[SnsEnvelope, str]:
    """See "HTTP/HTTPS notification JSON format" in the SNS Developer Guide. Raises a ValueError if the text is no notification."""
    fields = _read(_tree(text), ("Type", "MessageId", "TopicArn", "Message", "Subject", "Timestamp"), ("MessageAttributes",))
    if fields.get("Type") is None:
        raise ValueError("the Type field is missing; check whether the subscription uses raw message delivery")
    if fields["Type"] != "Notification":
        raise ValueError("its Type is not Notification; check that the subscription is confirmed")
    if (listed := fields.get("MessageAttributes")) is not None and not is_object(listed):
        raise _lacks("MessageAttributes")
    attributes = {name: _attribute(_read(attribute, ("Type", "Value"))) for name, attribute in listed or ()}
    id, topic = _needed(fields, "MessageId"), _needed(fields, "TopicArn")
    if fields.get("Message") is None:
        raise _lacks("Message")
    return SnsEnvelope(id, topic, fields.get("Subject"), fields.get("Timestamp"), attributes), fields["Message"]


def open_event_bridge(text: str | None) -> tuple[EventBridgeEnvelope, str]:
    """See "Event structure: data, metadata, and system metadata" in the EventBridge User Guide."""
    text = without_bom(text or "")
    try:
        return _open_classic(text)
    except ValueError:
        # The transformer WITH_METADATA delivers these.
        fields = _read(_tree(text), (), ("Data", "SystemMetadata"))
        if len(fields) < 2:
            raise
    metadata = dict(fields["SystemMetadata"]) if is_object(fields["SystemMetadata"]) else {}
    texts, data = {name: value for name, value in metadata.items() if is_text(value)}, written(text, "Data")
    # PutEvents puts the classic envelope inside. Its id stays the key, so that changing the transformer books nothing twice.
    if "aws:Source" in texts:
        return _open_classic(data, texts.get("aws:EventId"))
    with suppress(ValueError):
        return _open_classic(data)
    return EventBridgeEnvelope(_needed(texts, "aws:EventId"), "eventbridge", "", texts.get("aws:IngestionTime")), data


def envelope_around(text: str | None) -> str | None:
    """The envelope that a body is in, for advice after a failure."""
    for name, open in ("sns", open_sns), ("event_bridge", open_event_bridge):
        with suppress(ValueError):
            open(text)
            return name
    return None


def is_s3_test_event(text: str | None) -> bool:
    """Whether a body is the message that S3 sends when notifications are set up, bare or inside an SNS notification."""
    if not text or "s3:TestEvent" not in text:
        return False
    names = "Service", "Event", "Type", "Message"
    try:
        fields = _read(tree_of(text), names)
        if fields.get("Type") == "Notification" and fields.get("Message") is not None:
            fields = _read(tree_of(fields["Message"]), names)
    except ValueError:
        return False
    return (fields.get("Service"), fields.get("Event")) == ("Amazon S3", "s3:TestEvent")


def is_offloaded(text: str | None, record: Record) -> bool:
    """Whether the real body is in S3, and this is only a pointer to it."""
    if not text or "s3BucketName" not in text:
        return False
    try:
        body = json.loads(text)
        is_marked = any(mark in (record.get("messageAttributes") or ()) for mark in MARKS)
        pointer: Any = body[0] in TAGS and body[1] if isinstance(body, list) else is_marked and body
        return isinstance(pointer["s3BucketName"], str) and isinstance(pointer["s3Key"], str)
    except (ValueError, TypeError, LookupError, RecursionError):
        return False


def _open_classic(text: str, outer_id: str | None = None) -> tuple[EventBridgeEnvelope, str]:
    fields = _read(_tree(text), ("id", "source", "detail-type", "time", "account", "replay-name"), ("detail",))
    if fields.get("id") is None:
        fields["id"] = outer_id
    id, source, detail_type = (_needed(fields, name) for name in ("id", "source", "detail-type"))
    if fields.get("detail") is None:
        raise _lacks("detail")
    envelope = EventBridgeEnvelope(id, source, detail_type, fields.get("time"), fields.get("account"), fields.get("replay-name"))
    return envelope, written(text, "detail")


def _attribute(fields: dict[str, Any]) -> SnsAttribute:
    if fields.get("Type") is None or fields.get("Value") is None:
        raise _lacks("an attribute's Type or Value")
    return SnsAttribute(fields["Type"], fields["Value"])


def _tree(text: str | None) -> Any:
    try:
        return tree_of(without_bom(text or ""))
    except ValueError:
        return None


def _read(tree: Any, texts: tuple[str, ...], others: tuple[str, ...] = ()) -> dict[str, Any]:
    """The fields of these names. Raises a ValueError if one stands twice, or if one of `texts` is neither a text nor null."""
    if not is_object(tree):
        raise ValueError("it is not a JSON object")
    found: dict[str, Any] = {}
    for name, value in tree:
        if name in found:
            raise ValueError(f"{name} occurs more than once")
        if name in texts and value is not None and not is_text(value):
            raise _lacks(name)
        if name in texts or name in others:
            found[name] = value
    return found


def _needed(fields: dict[str, Any], name: str) -> str:
    if not fields.get(name):
        raise _lacks(name)
    return str(fields[name])


def _lacks(name: str) -> ValueError:
    return ValueError(f"{name} is missing or has the wrong type")
