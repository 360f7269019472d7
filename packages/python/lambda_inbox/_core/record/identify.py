"""The steps from a record to its key and its fingerprint."""

from __future__ import annotations

from ..key.fingerprint import fingerprint_of, fingerprint_of_bytes
from ..key.key import Found, Subject
from ..source.envelope import open_event_bridge, open_sns
from ..source.item import _decode, _get
from ..source.middleware import has_decoded_body
from .reading import Reading

# The sources of the ids that AWS never repeats. Two messages with such an id have the same body.
FIXED = ("sqs", "dynamodb")

# The sources of positions in a stream. Two records can have one position, but each delivery of one record has the same bytes.
POSITIONS = ("kinesis", "kafka")

# Hashing a longer body as JSON could take more memory than a function of exactly_once or once_on_redis has.
LARGE = 65_536

# A position needs a hash. Above this length it is of the bytes, although the other form and Rust may then see a mismatch.
HUGE = 1_048_576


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
            raise ValueError(f"the body is not an envelope from {'SNS' if envelope == 'sns' else 'EventBridge'}: {error}") from None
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
        raise ValueError(f"its {'value' if subject.raw['eventSource'] == 'kafka' else 'data'} is not base64")
    attributes = listed.items() if isinstance(listed := subject.raw.get("messageAttributes"), dict) else ()
    # Sample events have a placeholder as the binaryValue of a text attribute.
    for name, it in attributes:
        if _get(it, "stringValue") is None and isinstance(value := _get(it, "binaryValue"), str) and _decode(value) is None:
            raise ValueError(f'its field "messageAttributes.{name}.binaryValue" is not base64')


def fingerprint(subject: Subject, found: Found, reading: Reading) -> str | None:
    raw, item = subject.raw, subject.item
    # AWS writes the body of a DynamoDB record, and may add a field between two deliveries.
    if item and item.source.startswith("dynamodb:") and found.source == item.source and not found.field:
        return fingerprint_of_bytes(found.id.encode())
    if item and subject.text is None:
        return fingerprint_of_bytes(raw["bytes"])
    return None if has_decoded_body(raw) else fingerprint_of(subject.text or "", reading.may_differ)
