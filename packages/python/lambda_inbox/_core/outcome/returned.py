"""Code that was written for another wrapper may return its failure instead of raising it. Such a result fails the message."""

from __future__ import annotations

import re

from ..ground.errors import first_line
from ..source.item import Permanent


def raise_if_failure(result: object) -> None:
    if failure := failure_in(result):
        what, cause = failure
        if isinstance(cause, Permanent):
            raise cause
        text = f"the handler returned {what}; raise an error to fail the message, or return nothing to complete it"
        raise RuntimeError(text if cause is None else f"{text}; caused by {first_line(cause)}") from cause


def failure_in(result: object) -> tuple[str, BaseException | None] | None:
    """The description of the failure that a result reports, and its error."""
    if isinstance(result, dict):
        if result.get("batchItemFailures"):
            return "batchItemFailures", None
        status = result.get("statusCode")
        if isinstance(status, (int, str)) and re.fullmatch("[5-9][0-9]{2}", f"{status}"):
            return f"statusCode {status}", None
    for item in result if isinstance(result, (list, tuple)) else [result]:
        if isinstance(item, BaseException):
            return "an exception", item
        if isinstance(item, dict) and "itemIdentifier" in item:
            return "an itemIdentifier", None
    return None
