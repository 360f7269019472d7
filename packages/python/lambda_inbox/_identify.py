"""The steps from a record to its key and its fingerprint."""

from __future__ import annotations

from ._decoded import has_decoded_body
from ._envelope import open_event_bridge, open_sns
from ._fingerprint import fingerprint_of, fingerprint_of_bytes
from ._item import _decode
from ._key import Found, Key, Subject, _get
from ._reading import Reading

# Hashing a longer body could take more memory than a function of exactly_once or once_on_redis has.
LARGE = 65_536


def unwrapped(subject: Subject, envelopes: list[str]) -> Subject:
    """Removes the envelopes, outermost first. Raises a ValueError if one is not there."""
    text, sns, event_bridge = subject.text, None, None
    for envelope in envelopes:
        try:
            if envelope == "sns":
                sns, text = open_sns(text)
            else:
                event_bridge, text = open_event_bridge(text)
        except ValueError as error:
            raise ValueError(f"the body is not an envelope of {'SNS' if envelope == 'sns' else 'EventBridge'}: {error}") from None
    published = {
        name: {"dataType": kind, "binaryValue" if kind == "Binary" else "stringValue": value}
        for name, (kind, value) in (sns.attributes.items() if sns else ())
    }
    own = {name: it for name, it in (subject.raw.get("messageAttributes") or {}).items() if it is not None}
    record = {**subject.raw, "body": text, "messageAttributes": published | own}
    if subject.item:
        record["bytes"] = (text or "").encode()
    return Subject(subject.raw, record, subject.item, text, sns, event_bridge)


def check_base64(subject: Subject) -> None:
    if subject.item and "bytes" not in subject.raw:
        raise ValueError("its data is not base64")
    attributes = listed.values() if isinstance(listed := subject.raw.get("messageAttributes"), dict) else ()
    # Sample events have a placeholder as the binaryValue of a text attribute.
    values = [_get(it, "binaryValue") for it in attributes if _get(it, "stringValue") is None]
    if any(isinstance(value, str) and _decode(value) is None for value in values):
        raise ValueError("it has a binary attribute that is not base64")


def has_a_fixed_body(key: Key, found: Found) -> bool:
    """Whether the key is an id that AWS gives, or a position in Kafka. Two messages with such an id have the same body."""
    # A key from a field can have any scope.
    is_given = key.is_weak or not found.field
    return is_given and (key.source == "sqs" or key.source.startswith(("kinesis:", "dynamodb:", "kafka:")))


def fingerprint(subject: Subject, found: Found, reading: Reading) -> str | None:
    raw, item = subject.raw, subject.item
    # AWS writes the body of a DynamoDB record, and may add a field between two deliveries.
    if item and item.source.startswith("dynamodb:") and found.source == item.source and not found.field:
        return fingerprint_of_bytes(found.id.encode())
    if item and subject.text is None:
        return fingerprint_of_bytes(raw["bytes"])
    return None if has_decoded_body(raw) else fingerprint_of(subject.text or "", reading.may_differ)
