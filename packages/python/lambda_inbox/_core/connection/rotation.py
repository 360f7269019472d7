"""Logs in while a secret is rotated.

A rotation stores the new password as the version AWSPENDING, sets it in the database, and only then makes it the current one.
Source: AWS Secrets Manager User Guide, "Lambda rotation functions".
"""

from __future__ import annotations

import os
import re
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import TypeVar

from ..settings import _variable
from .variables import database_url, why_not_connected

T = TypeVar("T")

# When we read the secret again, in seconds after the refusal. Connections that share a thread thus share their pauses.
READS_AT = [0.5, 1.5, 2.5, 3.5]


def log_in(open_url: Callable[[str], T]) -> T:
    """Calls `open_url`. If the server refuses a secret's password, calls it with the next URL. No error quotes the password."""
    for url in database_urls():
        try:
            return open_url(url)
        except Exception as error:  # noqa: BLE001 - each driver has its own errors
            reason = why_not_connected(error, url)
        if not may_be_rotating(reason):
            break
    raise RuntimeError(reason)


def database_urls() -> Iterator[str]:
    yield database_url()
    refused_at = time.monotonic()
    # Outside a rotation there is no such version.
    with suppress(RuntimeError):
        yield database_url("AWSPENDING")
    # Only a function waits: a person wants the error at once.
    for seconds in READS_AT if os.environ.get("AWS_LAMBDA_FUNCTION_NAME") else []:
        time.sleep(max(refused_at + seconds - time.monotonic(), 0))
        yield database_url()


def may_be_rotating(reason: str) -> bool:
    """libpq gives no SQLSTATE for a connection that failed. The second text is that of RDS Proxy."""
    return bool(_variable("DB_SECRET_ARN") and re.search("password authentication failed|password that was provided", reason))
