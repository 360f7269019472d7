"""Gives each message of create_inbox its transaction, and another one after a conflict."""

from __future__ import annotations

import sys
from collections.abc import Callable

from ..batch.invocation import Invocation, Next
from ..ground import clock
from ..ground.deadline import LEAST
from ..ground.driver import _value
from ..ground.errors import first_line
from ..record.messages import Message
from ..record.state import Attempt
from .transaction import Handling, Transaction

# Before a message runs again after a deadlock or a serialization failure, in seconds.
PAUSES = (0.01, 0.02, 0.04)


class TransactionWorker:
    """Runs one message after the other. Between two it holds a connection only if the second has been claimed on it."""

    def __init__(self, invocation: Invocation, handling: Handling):
        self._invocation, self._handling = invocation, handling
        self._carried: Transaction | None = None

    async def claim_ahead(self, message: Message, turn: Callable[[], float | None]) -> Attempt | None:
        """Tries twice if the connection is dead or silent, as the look-up does. After any other error, `attempt` claims again."""
        for _ in range(2):
            if (limit := turn()) is None:
                return None
            transaction = Transaction(self._invocation, self._handling, message)
            if await transaction.claim_ahead(limit):
                self._carried = transaction
            if transaction.action != "reconnect":
                return None
        return transaction.attempt

    async def attempt(self, message: Message, limit: float, next: Next) -> Attempt:
        if self._carried and self._carried.message is not message:
            await self.close()
        until = clock.now() + limit
        last = await self._run(message, limit, next)
        for pause in PAUSES:
            if last.action != "again" or until - clock.now() < pause + LEAST:
                break
            await _value(sys.modules["asyncio" if self._handling.is_async else "time"].sleep(pause))
            before, last = last, await self._run(message, until - clock.now(), next)
            # The COMMIT may have succeeded, and only the next message's claim has failed.
            if before.attempt.has_tried_to_commit and last.attempt.stage in ("known", "opening"):
                return before.attempt
            fields = {"message_id": message.record["messageId"], "reason": before.attempt.error and first_line(before.attempt.error)}
            self._invocation.log("info", "the transaction was run again after a conflict", fields)
        return last.attempt

    async def close(self) -> None:
        carried, self._carried = self._carried, None
        if carried:
            await carried.lease.end()

    async def _run(self, message: Message, limit: float, next: Next) -> Transaction:
        transaction, self._carried = self._carried or Transaction(self._invocation, self._handling, message), None
        self._carried = await transaction.run(limit, next)
        return transaction
