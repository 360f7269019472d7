"""Earlier releases took a few ids as keys that we now replace, trim, spell otherwise or refuse. Such a message may be delivered again
after an upgrade, so we look for its former key before it runs."""

from __future__ import annotations

import re
from dataclasses import dataclass

from ..key.key import Found, Subject, _text, fits_a_column, given_ids, is_plain, is_storable, stored_id
from ..source.item import Record, is_blank, is_nil
from .messages import Message
from .reading import Reading

# What the last release took for an all-zero id, an outbox's id and a stamp.
NIL = r"(?ai)\s*(urn:uuid:|\{)?(0{8}(-0{4}){3}-0{12}|0{32})\}?\s*"
OUTBOX_ID = r"(?i)\s*[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}\s*"
STAMP = "v1;[^;\0]+;[0-9]{1,19}"


@dataclass(frozen=True)
class FormerKey:
    source: str
    # As the message has it. The SQL function stored_id has trimmed it by the database's locale.
    id: str
    # If different messages shared the key: the MessageIds of this one.
    deliveries: list[str] | None


def former_keys(message: Message, reading: Reading) -> list[FormerKey]:
    """Empty for nearly all messages."""
    record, item, key, found, attribute = message.raw, message.item, message.key, message.found, reading.attribute
    # Only the packages have stored ids that are poison now, and they had only the default key and attributes.
    if not found or (not key and reading.find and found.source != attribute):
        return []
    is_unchanged = key and not key.is_weak and key.id == found.id
    if is_unchanged and not (item and attribute in item.former_headers):
        return []
    given = given_ids(Subject(record, record, item))
    stamped = [stored_id(it.id) for it in given if it.source == "sqs" and not it.problem]
    deliveries = list(filter(is_storable, dict.fromkeys([str(record["messageId"]), *stamped])))
    ids = [found]
    if re.fullmatch(NIL, found.id):
        # No release has stored such an id for a source other than SQS, where a MessageId is ASCII.
        deliveries = [] if item else list(filter(is_plain, deliveries))
        ids += _replacements(record, given) if attribute else []
    if item and attribute and attribute in item.former_headers:
        ids.append(Found(found.source, item.former_headers[attribute]))

    def is_the_key(it: Found) -> bool:
        # Each locale trims the white space of ASCII.
        return key is not None and (it.source, stored_id(it.id) if it.id.isascii() else it.id) == (key.source, key.id)

    keys = [
        FormerKey(it.source, it.id, deliveries if it.is_weak or is_nil(it.id) or is_blank(it.id) else None)
        for it in ids
        if it.id and fits_a_column(it.source) and fits_a_column(it.id) and not is_the_key(it)
    ]
    return [it for it in keys if it.deliveries != []]


def _replacements(record: Record, given: list[Found]) -> list[Found]:
    """What the last release took in place of an all-zero attribute: the earliest id, or the MessageId if it refused that. A redrive
    changes the MessageId of SQS, and the stamp has the one from before."""
    name, rule = ("inbox-id", OUTBOX_ID) if "inbox-id" in record["messageAttributes"] else ("inbox-redrive", STAMP)
    if re.fullmatch(rule, _text(record, name) or "") and not re.fullmatch(NIL, given[0].id):
        return given[:1]
    return [it for it in given if it.source == "sqs"] if given[-1].source == "sqs" else given[-1:]
