"""The name and the lifetime of a key on Redis and on DynamoDB. They are the same in Rust and Node."""

from __future__ import annotations

import os

from ..ground.duration import seconds_of
from .key import Key


def name_of(consumer: str, key: Key) -> str:
    """The name of a message's key."""
    source = key.source.replace("%", "%25").replace("|", "%7C")
    return f"lambda-inbox|{consumer}|{source}|{key.id}"


def kept_ms(retention: str | None) -> int:
    """How long a mark is kept: the retention, at most 100 years, and the 12 hours of the longest visibility timeout."""
    if retention is None:
        retention = os.environ.get("LAMBDA_INBOX_RETENTION", "").strip() or "14d"
    return 1000 * (seconds_of(retention, "the retention (or LAMBDA_INBOX_RETENTION)") + 12 * 3600)
