"""Runs a handler of exactly_once for one message: gives it `claim`, and stops it if it takes too long."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from contextlib import nullcontext, suppress
from typing import Any, Protocol

from ._deadline import _stopped_after, called_after
from ._driver import _below_session, _check, _execute, _finish, _first, _roll_back, _started
from ._invocation import RESERVE, Invocation, Next
from ._key import idempotency_key
from ._messages import Message, _is_suspect
from ._setup import name_the_fix
from ._sql import claim_message_sql, claim_sql

Handler = Callable[[dict[str, Any], "Claim"], Any]


class _Executes(Protocol):
    @property
    def execute(self) -> Any: ...


class Duplicate(Exception):
    """Raised by `claim`, so that your transaction is rolled back."""


class Claim:
    """Claims the message in your transaction: call it first there."""

    def __init__(self, invocation: Invocation, message: Message, until: float):
        self._invocation, self._message, self._until = invocation, message, until
        self._run: Any = None
        # Lambda's.
        self.context = invocation.context

    def __call__(self, run: Callable[..., Any] | _Executes) -> Any:
        return (_started if self._invocation.is_async else _finish)(self._claim(run))

    def nothing(self) -> None:
        """Says that there is nothing to do for this message."""
        self._message.outcome = "ignored"

    @property
    def idempotency_key(self) -> str:
        """A UUID for the services that the handler calls. It is the same for each delivery, and in each language."""
        assert self._message.key, "no handler runs for a message without a key"
        return idempotency_key(self._invocation.consumer, self._message.key)

    async def _claim(self, run: Any) -> None:
        message = self._message
        _check(run, "claim")
        message.claimed, self._run = "asked", run
        try:
            is_new = await _first(await _execute(await _below_session(run), self._sql()))
        except Exception as error:
            message.claim_error = error
            name_the_fix(error)
            raise
        message.claimed = "yes"
        message.is_duplicate = is_new == "false"
        if message.is_duplicate:
            raise Duplicate("this message was processed before, so its transaction is rolled back")
        if is_new != "true":
            raise TypeError("what you give to claim must return the query's result")

    def _sql(self) -> str:
        invocation, message, left = self._invocation, self._message, self._until - time.monotonic()
        assert message.key, "no handler runs for a message without a key"
        if not invocation.compares_bodies:
            return claim_sql(invocation.consumer, message.key, str(message.record["messageId"]), left)
        # The test helper can have the server refuse the COMMIT.
        wait_ms, caller_commits = invocation.settings.claim_wait_ms, not invocation.fails_before_commit
        return f"SELECT CAST({claim_message_sql(invocation.consumer, message, left, wait_ms, caller_commits)} IS NOT NULL AS text)"

    def _cancel_query(self) -> None:
        """Works if claim got a cursor of psycopg2, also one that Django or SQLAlchemy has wrapped."""
        with suppress(Exception):
            self._run.connection.cancel()


class HandlerWorker:
    def __init__(self, invocation: Invocation, handler: Handler):
        self._invocation, self._handler = invocation, handler

    async def attempt(self, message: Message, limit: float, next: Next) -> None:
        message.outcome = "ignored" if message.is_ignored else "processed"
        if not message.is_ignored:
            await _attempt(self._invocation, message, self._handler, limit)
        if message.error is not None:
            # Some handlers do it only if all goes well, and the next one gets their connection.
            await _roll_back(self._invocation.query)

    async def close(self) -> None:
        pass


async def _attempt(invocation: Invocation, message: Message, handler: Handler, limit: float) -> None:
    # The server ends the transaction a little later than we do. No signal stops a query of psycopg2, so a suspect gets little
    # extra time: the others would lose it. So does a record of another source, whose failure we must still note.
    extra = min(limit, RESERVE) / 4 if _is_suspect(message) or message.item else RESERVE
    claim = Claim(invocation, message, time.monotonic() + limit + extra)
    # The server's timeout begins anew with each query. So a query of psycopg2 that begins late would outlast the function, and its
    # record would never be parked. SQS counts the deliveries itself.
    cancels = message.item and "psycopg2" in sys.modules
    try:
        if invocation.is_async:
            await _wait_for(handler(message.record, claim), limit)
        else:
            with called_after(limit, claim._cancel_query) if cancels else nullcontext(), _stopped_after(limit):
                handler(message.record, claim)
    except BaseException as error:
        # A person's Ctrl-C, or an exit.
        if type(error) in (KeyboardInterrupt, SystemExit):
            raise
        message.error = error


async def _wait_for(work: Any, limit: float) -> None:
    import asyncio

    until = time.monotonic() + limit
    try:
        await asyncio.wait_for(work, limit)
    except asyncio.TimeoutError as error:
        # asyncio gives it no text.
        if not error.args and time.monotonic() >= until:
            error.args = (f"it was stopped after {limit:.1f} s",)
        raise
