"""Recognises a deduplication id that is a hash of its message. The look of an id proves nothing, because the hash of an order's number
is a good key. So we compute the hash again."""

from __future__ import annotations

import base64
import hashlib
import json
import re
from contextlib import suppress

from ..source.body import attributes_of
from ..source.envelope import open_sns
from ..source.item import Record, text_of

BY_BYTES = {16: "md5", 20: "sha1", 32: "sha256", 48: "sha384", 64: "sha512"}
LABEL = r"(?ai)^(md5|sha-?(1|256|384|512))[:=-]"


class Hash:
    def __init__(self, digest: bytes, is_hex: bool) -> None:
        self.algorithm, self.digest, self.is_hex = BY_BYTES[len(digest)], digest, is_hex


def hash_like(id: str) -> Hash | None:
    """The hash that an id looks like, in hexadecimal digits or in base64 with either alphabet."""
    text = re.sub(LABEL, "", id)
    # Hexadecimal digits come first, because 64 of them are also the base64 of 48 bytes.
    if len(text) / 2 in BY_BYTES and re.fullmatch("[0-9a-fA-F]+", text):
        return Hash(bytes.fromhex(text), is_hex=True)
    text = text.rstrip("=").replace("-", "+").replace("_", "/")
    if len(text) * 3 // 4 not in BY_BYTES or len(text) % 4 == 1 or not re.fullmatch("[0-9a-zA-Z+/]+", text):
        return None
    digest = base64.b64decode(text + "==")
    # The decoder ignores the bits behind the last byte, which an encoder leaves zero.
    return Hash(digest, is_hex=False) if base64.b64encode(digest).decode().startswith(text) else None


def is_hash_of(hash: Hash, text: str) -> bool:
    return hashlib.new(hash.algorithm, text.encode(errors="replace"), usedforsecurity=False).digest() == hash.digest


def is_hash_of_message(hash: Hash, record: Record, inner: str | None) -> bool:
    """Whether it is the hash of the body, with or without its envelopes."""
    body = text_of(record) or ""
    texts = {body, inner or "", _symfony(body, attributes_of(record)) if hash.algorithm == "sha1" else body}
    # The SNS envelope may be undeclared, or have another one in it.
    with suppress(ValueError):
        texts.add(open_sns(body)[1])
    return any(is_hash_of(hash, text) for text in texts)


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
