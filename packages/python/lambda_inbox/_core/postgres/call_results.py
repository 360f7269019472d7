"""Converts between the value that a call of `once` returns and the text that is stored."""

from __future__ import annotations

import json
from typing import Any
from uuid import UUID

from ..ground.driver import is_a

LIMIT = "at most 256 KiB (512 bytes before schema version 27)"


class AsText:
    expected = "a string, a positive integer or a UUID"
    warning = f"a call's result is not text of {LIMIT}, so an empty result was stored: for an object, use the json option"

    def encode(self, value: object) -> str | None:
        """Returns None if the value cannot be stored."""
        return "" if value is None else to_text(value)

    def decode(self, text: str) -> Any:
        return text

    def is_found(self, value: object) -> bool:
        """Whether a check's value shows that the service has acted, unlike an empty search."""
        return to_text(value) is not None and not (isinstance(value, int) and value <= 0)


class AsJson:
    expected = "a value that json.dumps accepts, other than None, False, [] or {},"
    warning = (
        f"a call's result cannot be stored as JSON of {LIMIT}, so a retry would fail permanently: return only the fields that you need"
    )

    def encode(self, value: object) -> str | None:
        try:
            text = json.dumps(value, ensure_ascii=False, allow_nan=False, separators=(",", ":"))
        except (TypeError, ValueError, RecursionError):
            return None
        # This escapes an unpaired surrogate, which UTF-8 cannot encode.
        return text.encode(errors="backslashreplace").decode()

    def decode(self, text: str) -> Any:
        return json.loads(text)

    def is_found(self, value: object) -> bool:
        return self.encode(value) not in (None, "null", "false", "[]", "{}")


def to_text(value: object) -> str | None:
    """Returns None unless the value is a string, an integer or a UUID."""
    if isinstance(value, bool) or not isinstance(value, (str, int, UUID)):
        return None
    return value if isinstance(value, str) else str(int(value) if isinstance(value, int) else value)


def is_error_response(value: Any) -> bool:
    """Whether this is a response of requests or httpx with status 429 or 5xx, for which they do not raise."""
    is_response = is_a(value, "requests", "Response") or is_a(value, "httpx", "Response")
    return is_response and (value.status_code == 429 or value.status_code in range(500, 600))
