"""Runs a message's transaction for create_inbox: BEGIN, the claim, the handler, the proof, COMMIT. The server refuses a COMMIT
without the proof, so a handler that we have stopped can never commit."""

from __future__ import annotations

import inspect
import time
from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager, nullcontext, suppress
from typing import Any

from ._clients.base import Link, PlainLink
from ._deadline import Deadline, called_after
from ._driver import _value, is_a
from ._invocation import RESERVE, Invocation, Next
from ._key import is_plain
from ._lease import Lease
from ._messages import Message
from ._setup import BoundaryViolation, Unusable, name_the_fix, real_error, sqlstate
from ._sql import claim_message_sql, prove_sql

# How long the next message's claim waits for another delivery. The answer to this message's COMMIT waits with it.
NEXT_WAIT_MS = 5

ELSEWHERE = (
    "a handler has written nothing through tx. If it writes through db, that is outside of the transaction and can happen twice: use "
    "tx. If it had nothing to write, all is well"
)
CANNOT_DISCARD = (
    "the adapter cannot discard the connection of a handler that was stopped or has left a task running, so its transaction stays "
    "open until they end; give the adapter a method `discard`"
)


class Handling:
    """What one function of the user's keeps between its invocations."""

    def __init__(self, run: Callable[[Message, Any, Invocation], Any], new_lease: Callable[[], Lease], is_async: bool):
        self.run, self.new_lease, self.is_async = run, new_lease, is_async
        # Whether we still want to know if it writes through `tx`.
        self.looks_for_writes = True


class TransactionWorker:
    """Runs one message after the other. Between two it holds a connection only if the second has been claimed on it."""

    def __init__(self, invocation: Invocation, handling: Handling):
        self._invocation, self._handling = invocation, handling
        self._carried: _Attempt | None = None

    async def attempt(self, message: Message, limit: float, next: Next) -> None:
        if self._carried and self._carried.message is not message:
            await self.close()
        attempt, self._carried = self._carried or _Attempt(self._invocation, self._handling, message), None
        self._carried = await attempt.run(limit, next)

    async def close(self) -> None:
        carried, self._carried = self._carried, None
        if carried:
            await carried.lease.end()


class _Attempt:
    def __init__(self, invocation: Invocation, handling: Handling, message: Message):
        self._invocation, self._handling, self.message = invocation, handling, message
        self.lease = handling.new_lease()
        # SQL for the id of the claim's transaction. A duplicate has none.
        self._id: str | None = None
        self._following: _Attempt | None = None
        self._begun: set[Any] = set()

    async def run(self, limit: float, next: Next) -> _Attempt | None:
        """Returns the attempt of the next message, if its claim went with this COMMIT."""
        message, deadline = self.message, Deadline(limit, self._handling.is_async)
        try:
            await deadline.run(self._work(deadline, next))
        except BaseException as error:
            if not deadline.has_stopped or not isinstance(error, TimeoutError):
                await self.lease.discard()
                raise
            message.was_stopped = True
            if not message.done and message.error is None:
                self._note(error)
            if self._following:
                await self._following.lease.discard()
            if self.lease.link and not self.lease.link.can_discard:
                self._invocation.log("warn", CANNOT_DISCARD, {"message_id": message.record["messageId"]})
            else:
                await self.lease.discard()
            return None
        return self._following

    async def _work(self, deadline: Deadline, next: Next) -> None:
        """With asyncio all of this runs in one task, because some clients tie their transaction to it."""
        try:
            link = await self._claim(deadline)
            if self._id and not deadline.has_stopped:
                await self._handle(link, deadline)
                # The handler may have caught the exception that stopped it.
                if not deadline.has_stopped:
                    deadline.extend(self._invocation.ends - RESERVE / 2)
                    await self._commit(link, self._id, next)
        except BaseException as error:
            # A person's Ctrl-C, or an exit.
            if deadline.has_stopped or type(error) in (KeyboardInterrupt, SystemExit):
                raise
            if isinstance(error, Unusable) and self.message.claimed != "yes":
                raise
            self._note(error)
        finally:
            deadline.extend(time.monotonic() + RESERVE / 4)
            await self._end(deadline)

    async def _claim(self, deadline: Deadline) -> Link:
        message = self.message
        if not self.lease.link:
            claim = self._claim_sql(message, deadline.until - time.monotonic(), self._invocation.settings.claim_wait_ms)
            message.claimed = "asked"
            self._id = await self.lease.start(lambda link: link.begin(claim))
        message.claimed, message.is_duplicate = "yes", self._id is None
        message.outcome = "ignored" if message.is_ignored else "processed"
        assert self.lease.link
        return self.lease.link

    def _claim_sql(self, message: Message, limit: float, wait_ms: int) -> str:
        # The server ends the transaction a little later than we do.
        return claim_message_sql(self._invocation.consumer, message, limit + RESERVE, wait_ms, caller_commits=False)

    async def _handle(self, link: Link, deadline: Deadline) -> None:
        with _cancelling(link.driver(), deadline):
            if not self.message.is_ignored:
                with link.guarded(), self._noting():
                    await _run_to_its_end(self._handling.run(self.message, link.tx, self._invocation), self._handling.is_async)
            if deadline.has_stopped:
                return
            if link.violation:
                raise link.violation
            if any(inspect.iscoroutine(it) and inspect.getcoroutinestate(it) != inspect.CORO_CLOSED for it in self._begun):
                raise BoundaryViolation("the handler returned before its publication was stored: write `await inbox.publish(...)`")
            await link.flush()
        if self._invocation.fails_before_commit:
            raise RuntimeError("the test has made it fail before the COMMIT")

    def _noting(self) -> AbstractContextManager[None]:
        if not self._handling.is_async:
            return nullcontext()
        from ._loop import noting

        return noting(self._begun)

    async def _commit(self, link: Link, id: str, next: Next) -> None:
        message, handling = self.message, self._handling
        looks = handling.looks_for_writes and not message.is_ignored
        answer = await link.run(prove_sql(id, looks)) if looks or not isinstance(link, PlainLink) else "proven"
        if answer == "nothing" and handling.looks_for_writes:
            self._invocation.log("warn", ELSEWHERE, {"message_id": message.record["messageId"]})
        handling.looks_for_writes &= answer == "proven"
        message.is_committing = True
        if not isinstance(link, PlainLink):
            # That this returns proves nothing, so the table is asked afterwards.
            return await link.commit()
        # If the query fails, we do not know which part did, so the table is asked.
        message.is_chained = True
        if not self._strays() and (following := next()) and _is_chainable(following[0]):
            attempt = _Attempt(self._invocation, handling, following[0])
            attempt._id = await link.begin(self._claim_sql(*following, NEXT_WAIT_MS), before=f"{prove_sql(id, False)}; COMMIT; ")
            self._following, attempt.lease, self.lease = attempt, self.lease, attempt.lease
        else:
            # A task of the handler may send a query before we have closed the connection.
            await link.commit(before=f"{prove_sql(id, False)}; ", after="; BEGIN READ ONLY" if self._strays() else "")
        message.done = True

    def _strays(self) -> list[Any]:
        """The tasks that the handler has left running, such as the siblings in a `gather` that has failed. They may hold `tx`."""
        return [it for it in self._begun if not inspect.iscoroutine(it) and not it.done()]

    async def _end(self, deadline: Deadline) -> None:
        link = self.lease.link
        if link and not link.can_discard and not self.message.is_committing and (strays := self._strays()):
            import asyncio

            await asyncio.wait(strays)
        # The exception of a stop can land anywhere in a driver, and leave its book-keeping wrong.
        await (self.lease.discard() if deadline.has_stopped or self._strays() else self.lease.release())

    def _note(self, error: BaseException) -> None:
        message, error = self.message, real_error(error)
        state = sqlstate(error)
        if message.claimed != "yes":
            # The outcome stays not_started unless the database has refused this claim.
            message.claim_error = error if isinstance(error, Exception) else None
            name_the_fix(error)
            if state == "2D000":
                error = Unusable("the client commits each query by itself: do not give create_inbox an engine or adapter with autocommit")
            if state and not state.startswith(("08", "53300", "57P")):
                message.outcome = "failed"
        elif state in ("2D000", "25P02"):
            error = BoundaryViolation.ended() if state == "2D000" else BoundaryViolation.swallowed()
        message.error = error


async def _run_to_its_end(result: Awaitable[Any] | Any, is_async: bool) -> None:
    result = await _value(result) if is_async else result
    if inspect.isawaitable(result) or inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise BoundaryViolation("the handler returned work that has not run: is an await missing, or does it have a yield?")


def _cancelling(connection: Any, deadline: Deadline) -> AbstractContextManager[None]:
    """Python sees the signal only after a query of psycopg2 has ended, so we cancel that query a moment later."""

    def cancel() -> None:
        with suppress(Exception):
            connection.cancel()

    is_needed = is_a(connection, "psycopg2", "connection")
    return called_after(deadline.until - time.monotonic() + 0.01, cancel) if is_needed else nullcontext()


def _is_chainable(message: Message) -> bool:
    """The server reads the whole query before it runs any of it. If its encoding lacked a character of the next key, the COMMIT
    would fail too."""
    return bool(message.key and is_plain(f"{message.key.source}{message.key.id}{message.record['messageId']}"))
