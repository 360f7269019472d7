"""What is the same for each delivery of a message. The cases in tests/conformance hold all languages to these rules."""

from __future__ import annotations

import hashlib
import re
import uuid
from dataclasses import dataclass, replace
from typing import Any

from ._item import Item, Record, _decode

# Unicode's white space, which differs from \s.
WHITE_SPACE = "\t\n\v\f\r \x85\xa0\u1680\u2028\u2029\u202f\u205f\u3000" + "".join(map(chr, range(0x2000, 0x200B)))

UUID = re.compile("(?ai)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
NIL = re.compile("(?ai)[{}]*(urn:uuid:)?(0{8}(-0{4}){3}-0{12}|0{32})[{}]*")

# A UUID that has a time: one of version 1, 6 or 7.
TIMED = "[0-9a-f]{8}-[0-9a-f]{4}-[167][0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}"
OUTBOX_ID = "(?ai)" + "|".join(["(urn:uuid:)?" + TIMED, "[{]" + TIMED + "[}]", TIMED.replace("}-", "}")])

PART_BYTES_MAX = 512

IDEMPOTENCY_KEYS = bytes.fromhex("6c616d6264615d698e626f7800000001")


@dataclass(frozen=True)
class Key:
    source: str
    id: str
    sent_at: str = ""
    # Whether it replaces an all-zero id.
    is_weak: bool = False


@dataclass(frozen=True)
class Found:
    """An id as the message has it, and why it cannot be a key, if so."""

    source: str
    id: str
    sent_at: str = ""
    problem: str = ""


def key_of(record: Record, attribute: str | None, item: Item | None = None) -> Key:
    """Raises a ValueError if the message has no key. A record has an item if it is not from SQS."""
    found, *given = ids_of(record, attribute, item)
    # A producer that forgets to set its UUID gives the all-zero one to each message.
    if is_weak := not found.problem and is_nil(found.id):
        found = next((it for it in given if not it.problem and not is_nil(it.id)), given[-1])
    if found.problem:
        raise ValueError(found.problem)
    return Key(found.source, stored_id(found.id), found.sent_at, is_weak)


def ids_of(record: Record, attribute: str | None, item: Item | None) -> list[Found]:
    """First the id that the consumer asks for. Then those that the message has got on its way, the earliest first."""
    given = [_checked(it) for it in (_by_outbox(record), _by_stamp(record), _by_message_id(record, item)) if it]
    return [_checked(_by_attribute(record, attribute)) if attribute else given[0], *given]


def idempotency_key(consumer: str, key: Key) -> str:
    """A UUID for the services that a handler calls. The lengths tell ("ab", "c") from ("a", "bc")."""
    name = b"".join(len(part).to_bytes(8, "big") + part for part in (consumer.encode(), key.source.encode(), key.id.encode()))
    return str(uuid.UUID(bytes=hashlib.sha1(IDEMPOTENCY_KEYS + name, usedforsecurity=False).digest()[:16], version=5))


def check_consumer(consumer: object) -> None:
    if not isinstance(consumer, str) or not re.fullmatch(r"[A-Za-z0-9_.:/-]{1,128}", consumer):
        raise ValueError("the consumer's name must be 1 to 128 letters, digits and - _ . : /")


def is_plain(text: str) -> bool:
    """Whether each database takes this text, whatever its encoding."""
    return text.isascii() and text.isprintable()


def is_storable(text: str) -> bool:
    """Postgres takes neither a NUL nor half of a surrogate pair."""
    return not re.search("[\0\ud800-\udfff]", text)


def is_blank(text: str) -> bool:
    return not text.strip(WHITE_SPACE)


def is_nil(id: str) -> bool:
    return bool(NIL.fullmatch(id.strip(WHITE_SPACE)))


def stored_id(id: str) -> str:
    """An id as the inbox stores it: a UUID is trimmed and in lower case."""
    trimmed = id.strip(WHITE_SPACE)
    return trimmed.lower() if UUID.fullmatch(trimmed) else id


def system_attribute(record: Record, name: str) -> str:
    """Empty if the record lacks it."""
    return _field(record.get("attributes"), name)


def _by_attribute(record: Record, name: str) -> Found:
    attribute = _get(record.get("messageAttributes"), name)
    id, binary = _field(attribute, "stringValue"), _decode(_field(attribute, "binaryValue"))
    if _get(attribute, "stringValue") is None and binary and len(binary) == 16:
        id = str(uuid.UUID(bytes=binary))
    problem = "" if id else f'its attribute "{name}" is not there, or no text or UUID; the producer must set it'
    return Found(name, id, system_attribute(record, "SentTimestamp"), problem)


def _by_outbox(record: Record) -> Found | None:
    if (id := _text(record, "inbox-id")) is None:
        return None
    if re.fullmatch(OUTBOX_ID, id.strip(WHITE_SPACE)):
        return Found("outbox", id)
    return Found("outbox", id, problem='its attribute "inbox-id" is not a UUID of version 7, as an outbox sends it')


def _by_stamp(record: Record) -> Found | None:
    if (stamp := _text(record, "inbox-redrive")) is None:
        return None
    parts = re.fullmatch(r"v1;([^;]+);0*([0-9]{1,20})", stamp)
    if parts and int(parts[2]) < 2**64:
        return Found("sqs", parts[1], parts[2])
    return Found("sqs", "", problem='its attribute "inbox-redrive" is not v1;<message id>;<milliseconds>')


def _by_message_id(record: Record, item: Item | None) -> Found:
    id = item.id or "" if item else _field(record, "messageId")
    problem = "" if id else "it has no messageId; the producer must set one, or the function must take its key from a header"
    return Found(item.source if item else "sqs", id, system_attribute(record, "SentTimestamp"), problem)


def _checked(found: Found) -> Found:
    parts = found.source, stored_id(found.id)
    if found.problem or all(not is_blank(it) and is_storable(it) and len(it.encode()) <= PART_BYTES_MAX for it in parts):
        return found
    rule = f"must be 1 to {PART_BYTES_MAX} bytes of UTF-8, without a NUL, and not only white space"
    return replace(found, problem=f'its id from "{found.source}" {rule}; the producer must set another')


def _text(record: Record, name: str) -> str | None:
    attribute = _get(record.get("messageAttributes"), name)
    return None if attribute is None else _field(attribute, "stringValue")


def _field(fields: object, name: str) -> str:
    return "" if (value := _get(fields, name)) is None else str(value)


def _get(fields: object, name: str) -> Any:
    return fields.get(name) if isinstance(fields, dict) else None
