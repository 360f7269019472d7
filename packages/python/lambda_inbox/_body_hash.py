"""Recognises a deduplication id that is a hash of its message. The look of an id proves nothing, because the hash of an order's number
is a good key. So we compute the hash again."""

from __future__ import annotations

import hashlib
import json
import re
from contextlib import suppress

from ._body import attributes_of
from ._envelope import open_sns
from ._item import Record, text_of

BY_DIGITS = {32: "md5", 40: "sha1", 64: "sha256", 128: "sha512"}


def hash_like(id: str) -> str | None:
    """The name of the hash that an id looks like."""
    return BY_DIGITS.get(len(id)) if re.fullmatch("[0-9a-fA-F]+", id) else None


def is_hash_of(id: str, text: str) -> bool:
    return hashlib.new(BY_DIGITS[len(id)], text.encode(errors="replace"), usedforsecurity=False).hexdigest() == id.lower()


def is_hash_of_message(id: str, record: Record, inner: str | None) -> bool:
    """Whether it is the hash of the body, with or without its envelopes."""
    body = text_of(record) or ""
    texts = {body, inner or "", _symfony(body, attributes_of(record)) if hash_like(id) == "sha1" else body}
    # The SNS envelope may be undeclared, or have another one in it.
    with suppress(ValueError):
        texts.add(open_sns(body)[1])
    return any(is_hash_of(id, text) for text in texts)


def _symfony(body: str, attributes: dict[str, str]) -> str:
    """The text that Symfony Messenger hashes: body and headers as JSON. See `Connection::send` of symfony/amazon-sqs-messenger."""
    type, content_type = ([f'"{name}":{_php_json(attributes[name])}'] if name in attributes else [] for name in ("type", "Content-Type"))
    stamps = re.fullmatch(r"(?s)\{(.*)\}", attributes.get("X-Symfony-Messenger", ""))
    headers = [*type, *(stamps.groups() if stamps else []), *content_type]
    listed = f"{{{','.join(headers)}}}" if headers else "[]"
    return f'{{"body":{_php_json(body)},"headers":{listed}}}'


def _php_json(text: str) -> str:
    """PHP also escapes slashes, and leaves DEL as it is."""
    return '"' + "\x7f".join(json.dumps(part)[1:-1] for part in text.split("\x7f")).replace("/", r"\/") + '"'
