"""Handles the direct invocations of `inboxctl verify` on Postgres. Each carries at most one probe,
which is a test message whose key commits without a call of the handler."""

from __future__ import annotations

from typing import Any

from ..postgres.checks import warnings_now
from ..postgres.engine import PostgresEngine
from ..postgres.look_up import find_duplicates
from ..record.messages import Message
from ..service import process_messages
from .response import look_up_response, verify_response


async def look_up_probe(engine: PostgresEngine, event: object, messages: list[Message]) -> dict[str, Any]:
    """Reports whether the probe's key has committed, without processing the probe."""
    await find_duplicates(engine.invocation, messages)
    return look_up_response(engine.invocation, event, messages)


async def process_probe(engine: PostgresEngine, messages: list[Message]) -> dict[str, Any]:
    """Processes the probe like an SQS message, and reports its outcome and the deployment's warnings."""
    await process_messages(engine, messages)
    return verify_response(engine.invocation, messages, await warnings_now(engine.invocation, messages))
