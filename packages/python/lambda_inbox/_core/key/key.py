"""What is the same for each delivery of a message. The cases in tests/conformance hold all languages to these rules."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import lru_cache
from typing import NamedTuple

from ..source.envelope import EventBridgeEnvelope, SnsEnvelope
from ..source.item import WHITE_SPACE, Item, Permanent, Record, _decode, _get, is_blank, is_nil

# Patterns that few messages need are compiled at their first use, to shorten the cold start.
UUID = "(?ai)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"

# A UUID that has a time: one of version 1, 6 or 7.
TIMED = "[0-9a-f]{8}-[0-9a-f]{4}-[167][0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}"
OUTBOX_ID = "(?ai)" + "|".join(["(urn:uuid:)?" + TIMED, "[{]" + TIMED + "[}]", TIMED.replace("}-", "}")])

PART_BYTES_MAX = 512
PART_RULE = f"must be 1 to {PART_BYTES_MAX} bytes of UTF-8, without a NUL, and not only white space"

NIL_ADVICE = (
    "the id is an all-zero UUID, which does not tell messages apart; such messages are keyed by the id that AWS assigned, so a "
    "producer's retry is processed again: have the producer set a new id for each event"
)

NO_ID = (
    "it has no messageId; the producer must set one, or the function must take its key from a header, the body or the content (see "
    "docs/guide/other-sources.md)"
)

IDEMPOTENCY_KEYS = bytes.fromhex("6c616d6264615d698e626f7800000001")


@dataclass(frozen=True)
class Key:
    source: str
    id: str
    sent_at: str = ""
    # Whether it replaces an id that does not tell messages apart.
    is_weak: bool = False
    # A warning about the producer's ids, for the log.
    advice: str = ""
    # Whether a producer's resend has the same key, unlike an id that AWS or a broker assigns.
    detects_resends: bool = field(default=False, compare=False, repr=False)


class Found(NamedTuple):
    """An id as the message has it. `problem` says why it cannot be a key, and `field` names its place if the source does not."""

    source: str
    id: str
    sent_at: str = ""
    problem: str = ""
    field: str = ""
    is_weak: bool = False
    advice: str = ""
    # The source, if the user's key has read it from the message, so that it may be a tenant.
    scope_from_message: str | None = None
    detects_resends: bool = False


class Subject(NamedTuple):
    """What a key is read from. `raw` is the record with its envelopes, and `record` without. Only a record of SQS has no item."""

    raw: Record
    record: Record
    item: Item | None = None
    text: str | None = None
    sns: SnsEnvelope | None = None
    event_bridge: EventBridgeEnvelope | None = None


# It may also raise a ValueError or Permanent, if there is no id.
Find = Callable[[Subject], Found]


def id_of(subject: Subject, find: Find | None) -> Found:
    """The id that the consumer asks for. A Kafka tombstone that lacks it gets its default id, because it has no body to hold one."""
    is_tombstone = subject.item and subject.item.source.startswith("kafka:") and subject.item.data is None
    try:
        found = _checked((find or by_default)(subject))
        if not is_tombstone or not found.problem:
            return found._replace(sent_at=found.sent_at or system_attribute(subject.raw, "SentTimestamp")) if find else found
    except (ValueError, Permanent):
        if not is_tombstone:
            raise
    return _checked(by_message_id(subject))


def by_default(subject: Subject) -> Found:
    if not subject.sns and not subject.raw.get("messageAttributes"):
        return by_message_id(subject)
    return _by_outbox(subject) or _by_stamp(subject.raw) or by_message_id(subject)


def key_of(found: Found, subject: Subject) -> Key:
    """Raises a ValueError if the id cannot be a key."""
    advice = found.advice
    # A producer that forgets to set its UUID gives the all-zero one to each message.
    if is_weak := not found.problem and (found.is_weak or is_nil(found.id)):
        given, advice = given_ids(subject), advice or NIL_ADVICE
        found = next((it for it in given if not it.problem and not is_nil(it.id)), given[-1])
    if found.problem:
        raise ValueError(found.problem)
    return Key(found.source, stored_id(found.id), found.sent_at, is_weak, advice, found.detects_resends)


def given_ids(subject: Subject) -> list[Found]:
    """The ids that the message has got on its way. The earliest is first, because most of its copies have that one."""
    sns, event, sent_at = subject.sns, subject.event_bridge, system_attribute(subject.raw, "SentTimestamp")
    of_event_bridge = Found(event.source, event.id, sent_at) if event else None
    of_sns = Found(sns.topic_arn, sns.message_id, sent_at) if sns else None
    return [_checked(it) for it in (_by_outbox(subject), of_event_bridge, of_sns, _by_stamp(subject.raw), by_message_id(subject)) if it]


def idempotency_key(consumer: str, key: Key) -> str:
    """A UUID for the services that a handler calls. The lengths tell ("ab", "c") from ("a", "bc")."""
    id = key.id.encode()
    it = hashlib.sha1(_name_before_id(consumer, key.source) + len(id).to_bytes(8, "big") + id, usedforsecurity=False).hexdigest()
    # This is version 5.
    return _as_uuid(f"{it[:12]}5{it[13:16]}{'89ab'[int(it[16], 16) % 4]}{it[17:32]}")


def _as_uuid(digits: str) -> str:
    """Formats 32 hexadecimal digits. Importing the module `uuid` would lengthen each cold start."""
    return f"{digits[:8]}-{digits[8:12]}-{digits[12:16]}-{digits[16:20]}-{digits[20:]}"


@lru_cache(maxsize=16)
def _name_before_id(consumer: str, source: str) -> bytes:
    return IDEMPOTENCY_KEYS + b"".join(len(part).to_bytes(8, "big") + part for part in (consumer.encode(), source.encode()))


def check_consumer(consumer: object) -> None:
    if not isinstance(consumer, str) or not re.fullmatch(r"[A-Za-z0-9_.:/-]{1,128}", consumer):
        raise ValueError("the consumer's name must be 1 to 128 letters, digits and - _ . : /")


def cause_of_mismatch(key: Key | None) -> str:
    """Why this key may have come with another body."""
    if key and key.source == "outbox":
        return "the sender's handler ran again and published another body; do not resend this message, or it will be processed twice"
    return (
        "the producer has changed the message (see may_differ) or reused an id, or the key is not specific enough: two tenants with the "
        "same id need a scope (see scope_at)"
    )


def is_plain(text: str) -> bool:
    """Whether each database takes this text, whatever its encoding."""
    return text.isascii() and text.isprintable()


def is_storable(text: str) -> bool:
    """Postgres takes neither a NUL nor half of a surrogate pair."""
    return "\0" not in text and (text.isascii() or not re.search("[\ud800-\udfff]", text))


def stored_id(id: str) -> str:
    """An id as the inbox stores it: a UUID is trimmed and in lower case."""
    # A UUID has 36 characters.
    if len(id) <= 36 and id == id.lower():
        return id
    trimmed = id.strip(WHITE_SPACE)
    return trimmed.lower() if re.fullmatch(UUID, trimmed) else id


def system_attribute(record: Record, name: str) -> str:
    """Empty if the record lacks it."""
    value = attributes.get(name) if isinstance(attributes := record.get("attributes"), dict) else None
    return "" if value is None else str(value)


def fits(part: str) -> bool:
    """Whether a text can be the source or the id of a key."""
    if part.isascii() and part.isprintable():
        return 0 < len(part) <= PART_BYTES_MAX and not part.isspace()
    return not is_blank(part) and fits_a_column(part)


def fits_a_column(part: str) -> bool:
    """No release has stored a source or an id that fails this."""
    return is_storable(part) and len(part.encode()) <= PART_BYTES_MAX


def by_attribute(subject: Subject, name: str) -> Found:
    """The record's own attribute comes before that of an SNS envelope."""
    attribute, own = (_get(it.get("messageAttributes"), name) for it in (subject.record, subject.raw))
    id, binary = _field(attribute, "stringValue"), _decode(_field(own, "binaryValue"))
    if _get(attribute, "stringValue") is None and binary and len(binary) == 16:
        id = _as_uuid(binary.hex())
    problem = "" if id else f'its attribute "{name}" is not there, or is neither a string nor a UUID; the producer must set it'
    return Found(name, id, problem=problem, field=name, detects_resends=True)


def by_message_id(subject: Subject) -> Found:
    record, item = subject.raw, subject.item
    id = item.id or "" if item else _field(record, "messageId")
    problem = "" if id else NO_ID
    source = item.source if item else "sqs"
    # The producer chooses RabbitMQ's id, and nobody can resend a change in DynamoDB.
    detects_resends = source.startswith(("rabbitmq", "dynamodb:"))
    return Found(source, id, system_attribute(record, "SentTimestamp"), problem, detects_resends=detects_resends)


def _by_outbox(subject: Subject) -> Found | None:
    if (id := _text(subject.raw, "inbox-id")) is None:
        if not subject.sns or "inbox-id" not in subject.sns.attributes:
            return None
        id = subject.sns.attributes["inbox-id"].value
    if re.fullmatch(OUTBOX_ID, id.strip(WHITE_SPACE)):
        return Found("outbox", id, detects_resends=True)
    return Found("outbox", id, problem='its attribute "inbox-id" is not a valid outbox id (a version 7 UUID)')


def _by_stamp(record: Record) -> Found | None:
    if (stamp := _text(record, "inbox-redrive")) is None:
        return None
    parts = re.fullmatch(r"v1;([^;]+);0*([0-9]{1,20})", stamp)
    if parts and int(parts[2]) < 2**64:
        return Found("sqs", parts[1], parts[2])
    return Found("sqs", "", problem='its attribute "inbox-redrive" is malformed; expected the string v1;<message id>;<milliseconds>')


def _checked(found: Found) -> Found:
    if found.problem or (fits(found.source) and fits(stored_id(found.id))):
        return found
    return found._replace(problem=f'its id from "{found.field or found.source}" {PART_RULE}; the producer must set a valid id')


def _text(record: Record, name: str) -> str | None:
    attribute = _get(record.get("messageAttributes"), name)
    return None if attribute is None else _field(attribute, "stringValue")


def _field(fields: object, name: str) -> str:
    return "" if (value := _get(fields, name)) is None else str(value)
