"""Recognises the test message of `inboxctl verify`. It commits a key, and no handler runs for it."""

from __future__ import annotations

import re

from ..source.item import _get
from .key import Found, Subject

# The attribute that repeats the probe's id, and the source of its key.
NAME = "inbox-probe"
PREFIX = "lambda-inbox probe "


def id_of_probe(subject: Subject) -> Found | None:
    """A probe's whole body is fixed by its attribute, so a message with any content of its own is no probe."""
    if subject.item or not subject.text or not subject.text.startswith(PREFIX):
        return None
    id, attribute = subject.text[len(PREFIX) :], _get(subject.raw.get("messageAttributes"), NAME)
    is_probe = _get(attribute, "stringValue") == id and re.fullmatch("[0-9]{13}-[0-9a-fA-F]{32}", id)
    return Found(NAME, id, sent_at=id[:13]) if is_probe else None
