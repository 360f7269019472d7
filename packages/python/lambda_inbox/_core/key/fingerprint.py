"""A fingerprint tells a duplicate from another message with the same key. It is a version byte and one or more SHA-256 hashes, in
hexadecimal. Databases hold these bytes, and each language makes the same."""

from __future__ import annotations

import re
from collections.abc import Sequence
from hashlib import sha256
from json.encoder import encode_basestring
from operator import itemgetter
from typing import Any, NamedTuple

from ..ground.json import tree_of, without_bom

VERSION = "01"

# The deepest nesting that Rust reads. A deeper body is hashed as bytes.
DEPTH_MAX = 128

NAME = itemgetter(0)

LITERALS = {None: "null", True: "true", False: "false"}


class MayDiffer(NamedTuple):
    """The fields that do not count if two bodies are compared."""

    # Each lists names from the outermost object inwards, and leads through lists.
    paths: list[tuple[str, ...]]
    # The paths as they go into the hash.
    listed: bytes


def fingerprint_of_bytes(*forms: bytes) -> str:
    return VERSION + "".join(sha256(form).hexdigest() for form in forms)


def fingerprint_of(body: str, may_differ: MayDiffer | None = None) -> str:
    """In JSON, the order of fields, white space and the spelling of characters do not count. Numbers count as they are written."""
    try:
        data = body.encode()
    except UnicodeEncodeError:
        # AWS sends no half of a surrogate pair. Node hashes it as U+FFFD.
        return fingerprint_of(re.sub("[\ud800-\udfff]", "\ufffd", body), may_differ)
    try:
        # Rust also trims form feeds, which JSON does not allow.
        tree = tree_of(without_bom(body).strip(" \t\n\r\f"))
    except ValueError:
        return fingerprint_of_bytes(data)
    whole = _canonical(tree, [])
    if whole and not may_differ and body[0] != "\ufeff":
        return VERSION + sha256(whole).hexdigest()
    # The first hash of a body with a byte order mark is of its bytes, because earlier releases have stored that.
    forms = [data, whole] if not whole or body.startswith("\ufeff") else [whole]
    if may_differ and (part := _canonical(tree, may_differ.paths)):
        forms.append(may_differ.listed + part)
    return fingerprint_of_bytes(*filter(None, forms))


def agrees(ours: str, stored: str) -> bool:
    """Two fingerprints agree if they share a hash. One of another version, or an empty one, cannot be compared and so agrees too."""
    our_hashes, their_hashes = (set(re.findall(".{64}", it[2:].lower())) for it in (ours, stored))
    return not ours or ours[:2] != stored[:2] or not our_hashes.isdisjoint(their_hashes)


def _canonical(tree: Any, ignored: Sequence[tuple[str, ...]]) -> bytes:
    """Empty if the tree is nested too deeply, or if a string has half of a surrogate pair."""
    try:
        return _write(tree, ignored, DEPTH_MAX).encode()
    except ValueError:
        return b""


def _write(value: Any, ignored: Sequence[tuple[str, ...]], depth: int) -> str:
    """Without white space and without the `ignored` fields, with sorted names and one spelling for each character."""
    if isinstance(value, str):
        return encode_basestring(value)
    if isinstance(value, bytes):
        return value.decode()
    if not isinstance(value, (list, tuple)):
        return LITERALS[value]
    if not depth:
        raise ValueError("it is nested too deeply")
    if isinstance(value, list):
        return f"[{','.join([_write(element, ignored, depth - 1) for element in value])}]"
    fields = []
    # The sort is stable, so fields of one name keep their order.
    for name, field in sorted(value, key=NAME):
        within = ignored and [path[1:] for path in ignored if path[0] == name]
        if () not in within:
            fields.append(f"{encode_basestring(name)}:{_write(field, within, depth - 1)}")
    return f"{{{','.join(fields)}}}"
