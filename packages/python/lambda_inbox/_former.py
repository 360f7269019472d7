"""Earlier releases took a few ids as keys that we now replace, trim, spell otherwise or refuse. Such a message may be delivered again
after an upgrade, so we look for its former key before it runs."""

from __future__ import annotations

from dataclasses import dataclass

from ._key import Found, ids_of, is_blank, is_nil, is_storable, stored_id
from ._messages import Message


@dataclass(frozen=True)
class FormerKey:
    source: str
    # As the message has it. The SQL function stored_id has trimmed it by the database's locale.
    id: str
    # If different messages shared the key: the MessageIds of this one.
    deliveries: list[str] | None


def former_keys(message: Message, attribute: str | None) -> list[FormerKey]:
    """Empty for nearly all messages."""
    record, item, key = message.record, message.item, message.key
    found, *given = ids_of(record, attribute, item)
    stamped = [stored_id(it.id) for it in given if it.source == "sqs" and not it.problem]
    deliveries = list(filter(is_storable, dict.fromkeys([str(record["messageId"]), *stamped])))
    ids = [found, *given] if is_nil(found.id) else [found]
    if item and attribute in item.former_headers:
        ids.append(Found(found.source, item.former_headers[found.source]))

    def is_the_key(it: Found) -> bool:
        # Each locale trims the white space of ASCII.
        return key is not None and (it.source, stored_id(it.id) if it.id.isascii() else it.id) == (key.source, key.id)

    return [
        FormerKey(it.source, it.id, deliveries if is_nil(it.id) or is_blank(it.id) else None)
        for it in ids
        if it.id and is_storable(it.id) and deliveries and not is_the_key(it)
    ]
