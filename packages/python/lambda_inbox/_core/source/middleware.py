"""Recognises an event that a middleware has decoded, such as Powertools' parser. The text that was sent is lost then. If we need it, we
refuse the whole event, because the fault is the function's and no record should be parked for it."""

from __future__ import annotations

import json
from typing import Any, NoReturn

from .item import Item, Record, _decode, _utf8


def refuse_decoded(_value: object = None) -> NoReturn:
    raise TypeError(
        "a middleware has decoded the records of this event, but the inbox needs them as Lambda sends them; remove that middleware from "
        "this function, such as Powertools' event_parser, and pass the model to create_inbox as its schema"
    )


def as_sent(event: Any) -> Any:
    """Powertools' data classes keep the event. Its parser gives a model, or with an envelope a list of models."""
    if hasattr(event[0] if isinstance(event, list) and event else event, "model_dump"):
        refuse_decoded()
    return getattr(event, "raw_event", event)


def has_decoded_body(record: Record) -> bool:
    """For a record of SQS."""
    return not isinstance(record.get("body"), (str, type(None)))


def check_items(items: list[Item], needs_text: bool) -> None:
    if items and items[0].source.startswith("dynamodb:"):
        if needs_text and not all(_is_typed(json.loads(item.group or "")) for item in items):
            refuse_decoded()
        return
    bodies = [item.data for item in items if item.data]
    if not (odd := [data for data in bodies if _decode(data) is None and not _lacks_only_padding(data)]):
        return
    # AWS always sends base64. A middleware decodes all records, so one odd text among encoded ones is only broken. A short word can
    # be the base64 of a text by chance.
    is_encoded = any(len(data) >= 8 and _utf8(_decode(data)) for data in bodies)
    if not is_encoded or len(odd) > 1 or odd[0].startswith(("[", "{")):
        refuse_decoded()


def _lacks_only_padding(data: str) -> bool:
    """Whether it is a JSON object or list in base64, without the equals signs at its end."""
    text = _utf8(_decode(data + "=" * (-len(data) % 4))) or ""
    return text.startswith(("[", "{")) and text.endswith(("]", "}"))


def _is_typed(keys: Any) -> bool:
    """DynamoDB writes each part of a key with its type, as in {"id": {"S": "7"}}."""
    return not isinstance(keys, dict) or all(isinstance(part, dict) and part.keys() & {"S", "N", "B"} for part in keys.values())
