"""What is the same for each delivery of a message. The Rust library finds the same key."""

from __future__ import annotations

import base64
import re
import uuid
from collections.abc import Callable
from dataclasses import dataclass, replace

from ._item import Item, Record

NIL = re.compile(r"(?ai)\s*(urn:uuid:|\{)?(0{8}(-0{4}){3}-0{12}|0{32})\}?\s*")


@dataclass(frozen=True)
class Key:
    source: str
    id: str
    sent_at: str = ""
    # The all-zero id that this key replaces, and the MessageIds that the message has had.
    nil: Key | None = None
    deliveries: tuple[str, ...] = ()


def key_of(record: Record, attribute: str | None, item: Item | None = None) -> Key:
    """Raises a ValueError if the message has no key. A record has an item if it is not from SQS."""
    key = _by_attribute(record, attribute, item) if attribute else _by_default(record, item)
    if not NIL.fullmatch(key.id):
        return key
    # A producer that forgets to set its UUID gives this id to each message.
    deliveries = () if item else tuple(filter(is_plain, [_by_message_id(record, item).id, _or_message_id(record, item, _by_stamp).id]))
    return replace(_or_message_id(record, item, _by_default), nil=key, deliveries=deliveries)


def check_consumer(consumer: object) -> None:
    if not isinstance(consumer, str) or not re.fullmatch(r"[A-Za-z0-9_.:/-]{1,128}", consumer):
        raise ValueError("the consumer's name must be 1 to 128 letters, digits and - _ . : /")


def is_plain(text: str) -> bool:
    """Whether each database takes this text, whatever its encoding."""
    return text.isascii() and text.isprintable()


def stored_id(id: str) -> str:
    """An id as the inbox stores it: a UUID is in lower case."""
    return id.strip().lower() if re.fullmatch(r"(?i)\s*[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\s*", id) else id


def system_attribute(record: Record, name: str) -> str:
    """Empty if the record lacks it."""
    return _field(record.get("attributes"), name)


def _by_attribute(record: Record, attribute: str, item: Item | None) -> Key:
    id = _text(record, attribute)
    # A header may have a UUID as its 16 bytes.
    if not id and item and len(value := base64.b64decode(item.headers.get(attribute, ""))) == 16:
        id = str(uuid.UUID(bytes=value))
    if not id:
        raise ValueError(f'its attribute "{attribute}" is not there, or no text; the producer must set it')
    return Key(attribute, id, system_attribute(record, "SentTimestamp"))


def _by_default(record: Record, item: Item | None) -> Key:
    id = _text(record, "inbox-id")
    if id is None:
        return _by_stamp(record, item)
    if not re.fullmatch(r"(?i)\s*[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}\s*", id):
        raise ValueError('its attribute "inbox-id" is not a UUID of version 7, as an outbox sends it')
    return Key("outbox", id)


def _by_stamp(record: Record, item: Item | None) -> Key:
    stamp = _text(record, "inbox-redrive")
    if stamp is None:
        return _by_message_id(record, item)
    parts = re.fullmatch(r"v1;([^;]+);([0-9]{1,19})", stamp)
    if not parts:
        raise ValueError('its attribute "inbox-redrive" is not v1;<message id>;<milliseconds>')
    return Key("sqs", parts[1], parts[2])


def _by_message_id(record: Record, item: Item | None) -> Key:
    sent_at = system_attribute(record, "SentTimestamp")
    if not item:
        return Key("sqs", _field(record, "messageId"), sent_at)
    if not item.id:
        raise ValueError("it has no messageId; the producer must set one, or the function must take its key from a header")
    if "\0" in item.id:
        raise ValueError("its id has a NUL, which Postgres cannot store; the producer must leave it out")
    return Key(item.source, item.id, sent_at)


def _or_message_id(record: Record, item: Item | None, find: Callable[[Record, Item | None], Key]) -> Key:
    try:
        key = find(record, item)
    except ValueError:
        return _by_message_id(record, item)
    return _by_message_id(record, item) if NIL.fullmatch(key.id) else key


def _text(record: Record, name: str) -> str | None:
    attributes = record.get("messageAttributes")
    if not isinstance(attributes, dict) or name not in attributes:
        return None
    value = _field(attributes[name], "stringValue")
    if "\0" in value:
        raise ValueError(f'its attribute "{name}" has a NUL, which Postgres cannot store; the producer must leave it out')
    return value


def _field(fields: object, name: str) -> str:
    return str(fields.get(name) or "") if isinstance(fields, dict) else ""
