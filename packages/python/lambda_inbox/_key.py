"""What is the same for each delivery of a message. The Rust library finds the same key."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

Record = dict[str, Any]

NIL = re.compile(r"(?ai)\s*(urn:uuid:|\{)?(0{8}(-0{4}){3}-0{12}|0{32})\}?\s*")


@dataclass(frozen=True)
class Key:
    source: str
    id: str
    sent_at: str = ""
    # The all-zero id that this key replaces, and the MessageIds that the message has had.
    nil: Key | None = None
    deliveries: tuple[str, ...] = ()


def key_of(record: Record, attribute: str | None) -> Key:
    """Raises a ValueError if the message has no key."""
    key = _by_attribute(record, attribute) if attribute else _by_default(record)
    if not NIL.fullmatch(key.id):
        return key
    # A producer that forgets to set its UUID gives this id to each message.
    deliveries = tuple(filter(is_plain, [_by_message_id(record).id, _or_message_id(record, _by_stamp).id]))
    return replace(_or_message_id(record, _by_default), nil=key, deliveries=deliveries)


def is_plain(text: str) -> bool:
    """Whether each database takes this text, whatever its encoding."""
    return text.isascii() and text.isprintable()


def system_attribute(record: Record, name: str) -> str:
    """Empty if the record lacks it."""
    return _field(record.get("attributes"), name)


def _by_attribute(record: Record, attribute: str) -> Key:
    id = _text(record, attribute)
    if not id:
        raise ValueError(f'its attribute "{attribute}" is not there, or no text; the producer must set it')
    return Key(attribute, id, system_attribute(record, "SentTimestamp"))


def _by_default(record: Record) -> Key:
    id = _text(record, "inbox-id")
    if id is None:
        return _by_stamp(record)
    if not re.fullmatch(r"(?i)\s*[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}\s*", id):
        raise ValueError('its attribute "inbox-id" is not a UUID of version 7, as an outbox sends it')
    return Key("outbox", id)


def _by_stamp(record: Record) -> Key:
    stamp = _text(record, "inbox-redrive")
    if stamp is None:
        return _by_message_id(record)
    parts = re.fullmatch(r"v1;([^;]+);([0-9]{1,19})", stamp)
    if not parts:
        raise ValueError('its attribute "inbox-redrive" is not v1;<message id>;<milliseconds>')
    return Key("sqs", parts[1], parts[2])


def _by_message_id(record: Record) -> Key:
    return Key("sqs", _field(record, "messageId"), system_attribute(record, "SentTimestamp"))


def _or_message_id(record: Record, find: Callable[[Record], Key]) -> Key:
    try:
        key = find(record)
    except ValueError:
        return _by_message_id(record)
    return _by_message_id(record) if NIL.fullmatch(key.id) else key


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
