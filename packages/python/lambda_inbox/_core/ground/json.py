"""Reads JSON as it is written. json.loads alone would round long decimals, and hide a field that stands twice."""

from __future__ import annotations

import json
import re
from typing import Any, NoReturn


def refuse_constant(name: str) -> NoReturn:
    """Python takes NaN and Infinity, which are not JSON."""
    raise ValueError(name)


DECODER = json.JSONDecoder(object_pairs_hook=tuple, parse_int=str.encode, parse_float=str.encode, parse_constant=refuse_constant)


def tree_of(text: str) -> Any:
    """An object becomes a tuple of its fields, and a number the bytes of its digits. Raises a ValueError if the text is not JSON."""
    try:
        return decoded(text, DECODER)
    except RecursionError:
        raise ValueError("it is nested too deeply") from None


def decoded(text: str, decoder: json.JSONDecoder) -> Any:
    """Like decoder.decode, which takes longer to look for white space than to read a short body."""
    value, end = decoder.raw_decode(text := text.strip(" \t\n\r"))
    if end < len(text):
        raise json.JSONDecodeError("Extra data", text, end)
    return value


def without_bom(text: str) -> str:
    """Windows programs put a byte order mark before a text. A reader of JSON may ignore it (RFC 8259, section 8.1)."""
    return text.lstrip("\ufeff")


def is_text(value: object) -> bool:
    """Whether it is a string without half of a surrogate pair."""
    return isinstance(value, str) and (value.isascii() or not re.search("[\ud800-\udfff]", value))


def is_object(value: object) -> bool:
    """Whether it is an object of a tree, and each name is valid."""
    return isinstance(value, tuple) and all(is_text(name) for name, _ in value)


def written(text: str, name: str) -> str:
    """The JSON of a field, as it is written. `text` must be a valid object that has the field."""
    end, found = text.index("{") + 1, None
    while found != name:
        found, start = DECODER.raw_decode(text, text.index('"', end))
        while text[start] in ": \t\n\r":
            start += 1
        _, end = DECODER.raw_decode(text, start)
    return text[start:end]


def names_of(pointer: object) -> tuple[str, ...] | None:
    """The names in a JSON pointer (RFC 6901). None if it is no pointer."""
    if not isinstance(pointer, str) or not is_text(pointer) or re.search("^[^/]|~(?![01])", pointer):
        return None
    return tuple(name.replace("~1", "/").replace("~0", "~") for name in pointer.split("/")[1:])


def values_at(tree: Any, names: tuple[str, ...]) -> list[Any]:
    """The value at a pointer. The list is empty if there is none, and has several if a field on the way stands twice."""
    values = [tree]
    for name in names:
        if len(values) != 1:
            break
        if isinstance(value := values[0], tuple):
            if not is_object(value):
                raise ValueError("a field name contains an unpaired surrogate")
            values = [it for field, it in value if field == name]
        else:
            values = value[int(name) :][:1] if isinstance(value, list) and re.fullmatch("0|[1-9][0-9]*", name) else []
    return values
