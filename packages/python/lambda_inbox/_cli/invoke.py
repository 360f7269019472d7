"""Runs one event from a file, so that people can try their function without a queue."""

from __future__ import annotations

import importlib
import json
import os
import sys
import traceback
from contextlib import suppress
from pathlib import Path
from typing import Any

from .._core.ground.errors import printable
from .._core.source.events import items_of
from ..testing import LambdaContext

EXAMPLE = 'an event looks like {"Records": [{"messageId": "m-1", "body": "..."}]}'


class Context(LambdaContext):
    def print_outcome(self, id: str, outcome: str, reason: str | None = None) -> None:
        """An ID or an error can contain a message's control characters."""
        why = ": " + "\n".join(map(printable, reason.split("\n"))) if reason else ""
        print(f"{printable(id)}: {'duplicate skipped' if outcome == 'duplicate' else outcome + why}", flush=True)


def invoke(file: Path, name: str) -> int:
    """Returns the exit code."""
    event = _read(file)
    if not os.environ.get("DATABASE_URL"):
        print("note: DATABASE_URL is not set; for the sandbox: export DATABASE_URL=$(python -m lambda_inbox sandbox)", file=sys.stderr)
    response = _load(name)(event, Context())
    if not isinstance(response, dict) or "batchItemFailures" not in response:
        raise RuntimeError(f"{name} returned no batchItemFailures, so SQS would delete failed messages: return the inbox's response")
    if failed := len(response["batchItemFailures"]):
        print(f"error: SQS would deliver {failed} of these messages again because they failed", file=sys.stderr)
    return 1 if failed else 0


def _read(file: Path) -> object:
    try:
        event = json.loads(file.read_bytes())
    except ValueError as error:
        raise RuntimeError(f"{file} is not JSON in UTF-8 or UTF-16: {error}; {EXAMPLE}") from None
    if items_of(event) is not None:
        return event
    with suppress(KeyError, TypeError):
        if {type(record["body"]) for record in event["Records"]} == {str}:
            return event
    raise RuntimeError(f"{file} needs Records, each with a string as its body; {EXAMPLE}")


def _load(name: str) -> Any:
    module, _, function = name.replace("/", ".").lstrip(".").rpartition(".")
    handler = None
    try:
        handler = module and getattr(importlib.import_module(module), function, None)
    except Exception as error:  # noqa: BLE001 - the user's code may raise anything
        if not isinstance(error, ModuleNotFoundError) or not f"{module}.".startswith(f"{error.name}."):
            raise RuntimeError(f"{module} cannot be loaded: {traceback.format_exc(-2).rstrip()}") from None
    if not callable(handler):
        fix = "pass --handler MODULE.FUNCTION, such as src/handler.handler"
        raise RuntimeError(f"the handler {name} was not found: {fix}")  # noqa: TRY004
    return handler
