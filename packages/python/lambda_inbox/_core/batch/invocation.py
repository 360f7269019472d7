"""What the steps of one invocation share, and what a batch needs of each form."""

from __future__ import annotations

import logging
import os
import time
from collections.abc import Callable
from typing import Any, Optional, Protocol

from ..ground.log import Log
from ..record.messages import Message
from ..settings import Settings

# What is left of the function's time for the last question to the database, and for the answer to SQS, in seconds.
RESERVE = 1.0

# The time for a batch if nobody says how much there is, as in a test of yours, in seconds.
OUTSIDE_OF_LAMBDA = 30.0

# The message that a worker will run next, and its time limit.
Next = Callable[[], Optional[tuple[Message, float]]]


class Worker(Protocol):
    """Runs one message after the other."""

    async def attempt(self, message: Message, limit: float, next: Next) -> None:
        """Notes in the message what has happened."""

    async def close(self) -> None: ...


class Invocation:
    # Runs SQL outside of any transaction. Only Postgres has it.
    query: Any = None
    new_worker: Callable[[], Worker]
    # Whether the handler takes many messages at once.
    is_bulk = False

    def __init__(self, settings: Settings, context: Any, is_async: bool):
        self.settings, self.consumer, self.log, self.context = settings, settings.consumer, settings.log, context
        self.is_async = is_async
        # Whether the package begins and commits them, and not the handler.
        self.runs_transactions = settings.is_short
        # False on tables that were not migrated.
        self.compares_bodies = settings.is_short
        remaining = getattr(context, "get_remaining_time_in_millis", None)
        # How long it may take, in seconds.
        self.total: float = remaining() / 1000 if remaining else OUTSIDE_OF_LAMBDA
        self.ends = time.monotonic() + self.total
        # The response acknowledges those of them that are not open. Another source than SQS has them here only once none is open.
        self.answers_for: list[Message] = []
        # The helper for tests sets it.
        self.is_a_test = getattr(context, "is_a_test", False) is True
        self.fails_before_commit = getattr(context, "fails_before_commit", False) is True

    @property
    def left(self) -> float:
        """What remains of the handlers' time, in seconds."""
        return self.ends - RESERVE - time.monotonic()

    @property
    def acknowledges(self) -> bool:
        return any(not message.is_open for message in self.answers_for)


def end_process(log: Log, why: str, fields: dict[str, Any] | None = None) -> None:
    """Lambda then starts a new process, with new connections. Outside of Lambda it does nothing."""
    if os.environ.get("AWS_LAMBDA_FUNCTION_NAME"):
        log("error", why, fields)
        logging.shutdown()
        # sys.exit() would wait for other threads.
        os._exit(1)
