"""Turns what a user publishes into text that Postgres, SQS and the receiver all take."""

from __future__ import annotations

import dataclasses
import json
import re
from collections.abc import Mapping
from datetime import date, time
from decimal import Decimal
from enum import Enum
from typing import Any

from ..ground.driver import is_a


def body_text(body: object) -> str:
    """A text is sent as it is, and anything else as JSON.

    A NUL or a half of a surrogate pair becomes U+FFFD. They come from customers' data, and must not stop the handler's effect.
    """
    return re.sub("[\0\ud800-\udfff]", "\ufffd", body if isinstance(body, str) else _json(body, "the body"))


def attributes_text(attributes: object) -> str:
    """Postgres's jsonb takes no NUL, not even as an escape."""
    text = body_text(_json(attributes, "the attributes"))
    return re.sub(r"(\\\\)|\\u0000", lambda found: found[1] or "\ufffd", text)


def _json(value: object, name: str) -> str:
    try:
        return json.dumps(value, default=_plain, ensure_ascii=False, allow_nan=False, separators=(",", ":"))
    except (TypeError, ValueError) as error:
        # The errors of pydantic and of users' serializers may quote values.
        reason = str(error) if type(error) in (TypeError, ValueError) else type(error).__name__
    raise TypeError(f"{name} cannot be written as JSON: {reason}")


def _plain(value: Any) -> object:
    """Writes values as pydantic does, so that a model can read them again. A Decimal is a text, which keeps its digits."""
    if hasattr(value, "model_dump"):
        return value.model_dump(mode="json", by_alias=True)
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if isinstance(value, Decimal) or is_a(value, "uuid", "UUID"):
        return str(value)
    if isinstance(value, (date, time)):
        return value.isoformat()
    if isinstance(value, Enum):
        return value.value
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, (set, frozenset)):
        # A set's order differs between processes, and a handler that runs again must publish the same body.
        return sorted(value, key=str)
    raise TypeError(f"it contains a value of type {type(value).__name__}; convert it to a string, a number, a list or a dict")
