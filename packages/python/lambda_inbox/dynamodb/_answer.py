"""What an error of DynamoDB or of its client means. Their texts can quote values, so a reason has only codes and fixed phrases.

tests/dynamodb/answers.json has the cases.
"""

from __future__ import annotations

import re
from typing import Any, Literal, NamedTuple

from .._core.ground.aws import response_of
from .._core.ground.driver import is_a
from .._core.ground.errors import printable

BUSY = ("TransactionConflict", "Throttling", "ProvisionedThroughputExceeded", "RequestLimitExceeded")
DENIED = "AccessDenied|Credential|UnrecognizedClient|ExpiredToken|Signature|MissingAuthenticationToken"

PHRASES = (
    *("reserved keyword", "Syntax error", "is not defined", "unused in expressions", "multiple operations on one item"),
    *("does not match the schema", "Missing the key", "does not exist in the item", "incorrect data type", "Type mismatch"),
    "exceeded the maximum allowed size",
)


class Answer(NamedTuple):
    # known: the key is stored. stale: a condition of the handler's has failed. busy: nothing was written, and a repeat may pass.
    # unclear: the request may have been applied. denied: a right or the credentials are missing. failed: no repeat helps.
    kind: Literal["done", "known", "stale", "busy", "unclear", "denied", "failed"]
    reason: str = ""
    # The stored key.
    item: dict[str, Any] | None = None


def answer_of(error: Any, writes: list[Any]) -> Answer:
    if isinstance(error, TimeoutError):
        return Answer("unclear", "no answer before the timeout")
    status, code = response_of(error)
    reason = _with_phrase(code or type(error).__name__, error)
    if re.search(DENIED, reason):
        return Answer("denied", reason)
    # An ArithmeticError is from a Decimal with too many digits.
    if isinstance(error, (TypeError, ValueError, AttributeError, ArithmeticError)) or is_a(error, "botocore", "ParamValidationError"):
        return Answer("failed", f"the client rejected the request with {reason}")
    if not 400 <= status < 500 or code == "TransactionInProgressException":
        return Answer("unclear", reason)
    if code == "TransactionCanceledException":
        return _cancelled(error.response.get("CancellationReasons") or [{}], writes)
    return Answer("unclear" if code.startswith(BUSY) else "failed", reason)


def _cancelled(reasons: list[Any], writes: list[Any]) -> Answer:
    """There is one reason for each write, and the key's is the first. Only that one can mean a duplicate."""
    if reasons[0].get("Code") == "ConditionalCheckFailed":
        return Answer(
            "known",
            "the key already exists, but DynamoDB did not return its item; the next delivery will compare the bodies",
            reasons[0].get("Item"),
        )
    subjects = [f"write {place} (table {printable(it.get('TableName'))})" for place, write in enumerate(writes, 1) for it in write.values()]
    answers = []
    for subject, it in zip(["the key", *subjects], reasons):
        if (code := it.get("Code", "None")) != "None":
            reason = f"{subject}: {_with_phrase(code, it.get('Message'))}"
            answers.append(Answer("stale" if code == "ConditionalCheckFailed" else "busy" if code.startswith(BUSY) else "failed", reason))
    unexplained = Answer("failed", "TransactionCanceledException without a reason")
    return min(answers, key=lambda it: ("failed", "stale", "busy").index(it.kind), default=unexplained)


def _with_phrase(code: str, text: object) -> str:
    return next((f"{code} ({it})" for it in PHRASES if it in str(text)), code)
