"""Reads a template by its indentation, because the package has no YAML parser. This also works for indented JSON."""

from __future__ import annotations

import re


def without_comments(text: str) -> str:
    return re.sub(r"(?m)(^|[ \t])#.*", "", text)


def entries(text: str, *path: str) -> dict[str, str]:
    """Returns the text below each key of the mapping at `path`."""
    found: dict[str, str] = {}
    key = indent = None
    for line in text.split("\n"):
        match = re.match(r"""(?a)(\s*)["']?(\w+)["']?:(.*)""", line)
        if match and indent in (None, match[1]):
            indent, key = match[1], match[2]
            found[key] = f"{match[3]}\n"
        elif key:
            found[key] += f"{line}\n"
    return entries(found.get(path[0], ""), *path[1:]) if path else found


def value(text: str, key: str) -> str:
    """Returns the first word after `key`, or an empty string. For `!GetAtt Jobs.Arn`, that is `Jobs.Arn`."""
    match = re.search(rf"""(?a)\b{key}["']?:\W*(?:(?:Fn::)?(?:GetAtt|Ref|Sub)\b\W*)?([\w.-]+)""", text)
    return match[1] if match else ""


def reference(text: str, key: str) -> str:
    """Returns the logical ID that `key` refers to."""
    return value(text, key).partition(".")[0]


def has_type(text: str, kind: str) -> bool:
    return bool(re.search(rf"\bType\W+{kind}\b", text))
