"""Reads JSON as it is written. json.loads alone would round long decimals, and hide a field that stands twice."""

from __future__ import annotations

import json
import re
from functools import lru_cache
from typing import Any, NoReturn

# Python reads JSON by recursion, so a deeper body is read in layers of this depth.
LAYER = 200


def refuse_constant(name: str) -> NoReturn:
    """Python takes NaN and Infinity, which are not JSON."""
    raise ValueError(name)


DECODER = json.JSONDecoder(object_pairs_hook=tuple, parse_int=str.encode, parse_float=str.encode, parse_constant=refuse_constant)


def tree_of(text: str) -> Any:
    """An object becomes a tuple of its fields, and a number the bytes of its digits. Raises a ValueError if the text is not JSON."""
    try:
        return DECODER.decode(text)
    except RecursionError:
        return DECODER.decode(_shallow(text))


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
    try:
        return text[_place(text, name)]
    except RecursionError:
        return text[_place(_shallow(text), name)]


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
                raise ValueError("a name has half of a surrogate pair")
            values = [it for field, it in value if field == name]
        else:
            values = value[int(name) :][:1] if isinstance(value, list) and re.fullmatch("0|[1-9][0-9]*", name) else []
    return values


def _place(text: str, name: str) -> slice:
    end, found = text.index("{") + 1, None
    while found != name:
        found, start = DECODER.raw_decode(text, text.index('"', end))
        while text[start] in ": \t\n\r":
            start += 1
        _, end = DECODER.raw_decode(text, start)
    return slice(start, end)


@lru_cache(1)
def _shallow(text: str) -> str:
    """Empty if the text is not JSON. It takes most of a second for 1 MiB of brackets, and a body is read several times."""
    try:
        return _without_deep_layers(text)
    except ValueError:
        return ""


def _without_deep_layers(text: str) -> str:
    """Checks what is nested deeper than a layer, and puts an empty list of the same length in its place."""
    layers: list[list[str]] = [[]]
    marks, at, depth, copied, start = re.compile(r'["\[\]{}]'), 0, 0, 0, 0
    while mark := marks.search(text, at):
        at = mark.end()
        if mark[0] == '"':
            _, at = DECODER.raw_decode(text, mark.start())
        elif mark[0] in "[{":
            if depth > 0 and depth % LAYER == 0:
                layers[-1].append(text[copied : mark.start()])
                layers.append([])
                copied = mark.start()
                start = copied if depth == LAYER else start
            depth += 1
        elif (depth := depth - 1) > 0 and depth % LAYER == 0:
            DECODER.decode("".join(layers.pop()) + text[copied:at])
            layers[-1].append("[" + "]".rjust(at - start - 1) if depth == LAYER else "[]")
            copied = at
    if depth:
        raise ValueError("a bracket has no partner")
    return "".join(layers[0]) + text[copied:]
