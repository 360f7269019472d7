"""Runs a handler of exactly_once for one message: gives it `claim`, and stops it if it takes too long."""

from __future__ import annotations

import sys
from collections.abc import Callable
from contextlib import nullcontext, suppress
from typing import Any, Protocol

from ..batch.invocation import Invocation, Next, end_process
from ..batch.turns import SUSPECT
from ..clients.standby import uncancelled
from ..ground import clock
from ..ground.deadline import GRACE, RESERVE, Deadline, called_after, time_to_clean_up
from ..ground.driver import _below_session, _check, _execute, _finish, _first, _roll_back, _started
from ..ground.errors import Duplicate, first_line, name_the_fix, sqlstate
from ..ground.finalizers import finalize
from ..ground.sql import WHICH_DATABASE
from ..key.key import idempotency_key
from ..outcome.actions import STAYS_OPEN
from ..record.messages import Message
from ..record.state import Attempt
from .claim_sql import claim_message_sql
from .stopped_handlers import Connections

Handler = Callable[[dict[str, Any], "Claim"], Any]


class _Executes(Protocol):
    @property
    def execute(self) -> Any: ...


class Claim:
    """Claims the message in your transaction: call it first there."""

    def __init__(self, invocation: Invocation, message: Message, until: float, connections: Connections):
        self._invocation, self._message, self._until, self._connections = invocation, message, until, connections
        self._attempt = Attempt("unclaimed")
        self._run: Any = None
        # With asyncio: the handler's own task, and then each that has called us. `asyncio.shield` lets those outlive it.
        self._tasks: list[Any] = []
        # Lambda's.
        self.context = invocation.context

    def __call__(self, run: Callable[..., Any] | _Executes) -> Any:
        self._note_task()
        return (_started if self._invocation.is_async else _finish)(self._claim(run))

    def nothing(self) -> None:
        """Says that there is nothing to do for this message."""
        if self._attempt.stage == "unclaimed":
            self._attempt.stage = "declined"

    @property
    def idempotency_key(self) -> str:
        """A UUID for the services that the handler calls. It is the same for each delivery, and in each language."""
        assert self._message.key, "no handler runs for a message without a key"
        return idempotency_key(self._invocation.consumer, self._message.key)

    def _note_task(self) -> None:
        if self._invocation.is_async:
            self._tasks.append(sys.modules["asyncio"].current_task())

    async def _claim(self, run: Any) -> None:
        attempt = self._attempt
        _check(run, "claim")
        if attempt.was_stopped:
            raise TimeoutError("the handler was stopped, so it cannot claim its message any more")
        attempt.stage, self._run = "claiming", run
        try:
            run = await _below_session(run)
            self._connections.note("claim", run)
            result = await _execute(run, f"{self._sql()} || ' ' || {WHICH_DATABASE}")
            self._connections.note("claim", result)
            is_new, _, attempt.database = str(await _first(result)).partition(" ")
        except Exception as error:
            attempt.claim_error = error
            name_the_fix(error)
            raise
        attempt.stage = "known" if is_new == "false" else "claimed"
        if attempt.stage == "known":
            raise Duplicate("this message was processed before, so its transaction is rolled back")
        if is_new != "true":
            raise TypeError("the function that you pass to claim must return the query's result")

    def _sql(self) -> str:
        invocation, message, left = self._invocation, self._message, self._until - clock.now()
        # The test helper can have the server refuse the COMMIT.
        wait_ms, caller_commits = invocation.settings.claim_wait_ms, not invocation.fails_before_commit
        claim = claim_message_sql(invocation.settings, message, left, wait_ms, caller_began=True, caller_commits=caller_commits)
        return f"SELECT CAST({claim} IS NOT NULL AS text)"

    def _cancel_query(self) -> None:
        """Works if claim got a cursor of psycopg2, also one that Django or SQLAlchemy has wrapped."""
        with suppress(Exception):
            self._run.connection.cancel()


class Shared:
    """What one function of the user's keeps between its invocations. Its handlers may share a connection with `query`."""

    def __init__(self, handler: Handler, query: Any):
        self.handler, self._query, self.connections = handler, query, Connections()
        self.running = 0
        # Whether a handler was stopped and none has succeeded since, and whether one has failed by itself in this invocation.
        self.is_in_doubt = self.has_failed = False

    async def query(self, invocation: Invocation, sql: str) -> Any:
        """The user's `query`, with a time limit. No signal stops a query of psycopg2, so that has none."""
        # It could end the transaction of a handler, whose further writes would then commit without the key.
        if self.running and sql.startswith("ROLLBACK"):
            return None
        deadline = Deadline(max(invocation.left, (invocation.left + RESERVE) * 3 / 4), invocation.is_async)
        try:
            result = await deadline.run(self._ask(sql))
        finally:
            if deadline.has_stopped and not self.running:
                await self.connections.close_after_stop()
        self.connections.note("query", result)
        return result

    async def _ask(self, sql: str) -> Any:
        with uncancelled(None if self.running else self.connections.of_query()):
            return await _execute(self._query, sql)


class HandlerWorker:
    def __init__(self, invocation: Invocation, shared: Shared):
        self._invocation, self._shared, self._has_stopped = invocation, shared, False

    async def attempt(self, message: Message, limit: float, next: Next) -> Attempt:
        await self.close()
        if message.is_ignored:
            return Attempt("declined")
        shared = self._shared
        shared.running += 1
        try:
            attempt = await self._run(message, limit)
        finally:
            shared.running -= 1
        if attempt.stage == "claiming" and (error := attempt.claim_error) and sqlstate(error) in STAYS_OPEN:
            attempt.is_outage, attempt.obstacle, attempt.reason = True, "unserved", f"could not claim the message: {first_line(error)}"
        if attempt.was_stopped:
            shared.is_in_doubt = self._has_stopped = True
            if not shared.running:
                await shared.connections.close_after_stop()
        elif attempt.error is None:
            shared.is_in_doubt &= not attempt.is_past_claim
        else:
            shared.has_failed |= attempt.stage != "known"
        if attempt.error is not None:
            # Some handlers do it only if all goes well, and the next one gets their connection.
            await _roll_back(self._invocation.query)
        return attempt

    async def close(self) -> None:
        if self._has_stopped and not self._shared.running:
            self._shared.connections.close_miscounted()
        self._has_stopped = False

    async def _run(self, message: Message, limit: float) -> Attempt:
        invocation = self._invocation
        deadline = Deadline(limit, invocation.is_async, time_to_clean_up(invocation.left + RESERVE - limit))
        # The server ends the transaction a little later than we do. No signal stops a query of psycopg2, so a suspect gets little
        # extra time: the others would lose it. So does a record of another source, whose failure we must still note.
        extra = min(limit, RESERVE) / 4 if message.receives >= SUSPECT or message.item else RESERVE
        claim = Claim(invocation, message, deadline.until + extra, self._shared.connections)
        attempt = claim._attempt
        # The server's timeout begins anew with each query. So a query of psycopg2 that begins late would outlast the function, and its
        # record would never be parked. SQS counts the deliveries itself.
        cancels = message.item and "psycopg2" in sys.modules and not invocation.is_async
        try:
            with called_after(deadline.until - clock.now(), claim._cancel_query) if cancels else nullcontext():
                await deadline.run(self._call(message, claim))
        except BaseException as error:
            # A person's Ctrl-C, or an exit.
            if type(error) in (KeyboardInterrupt, SystemExit) or deadline.is_cancelled:
                raise
            attempt.error, attempt.was_stopped = error, clock.now() >= deadline.until or deadline.has_stopped
        if attempt.was_stopped:
            await self._wait_for(claim._tasks, message)
        return attempt

    async def _call(self, message: Message, claim: Claim) -> None:
        claim._note_task()
        try:
            with self._invocation.around_handler(message.record["messageId"]):
                work = self._shared.handler(message.record, claim)
                if self._invocation.is_async:
                    await work
        except BaseException as error:
            if type(error) in (KeyboardInterrupt, SystemExit, GeneratorExit, Duplicate):
                raise
            failure = error
        else:
            return
        await finalize([failure], self._invocation.is_async)
        raise failure

    async def _wait_for(self, tasks: list[Any], message: Message) -> None:
        """Waits for a stopped handler that goes on. The next handler might share its connection, and end its transaction."""
        while running := [task for task in tasks if not task.done()]:
            if self._invocation.left < -RESERVE / 2:
                why = (
                    "has a handler that ignores cancellation, so the process is exiting and the whole batch will be redelivered; let "
                    "CancelledError propagate"
                )
                end_process(self._invocation.log, why, {"message_id": message.record["messageId"]})
                # Outside of Lambda we wait only for the handler itself, because another task may never end.
                if tasks[0].done():
                    return
            tasks[0].cancel()
            await clock.wait_for_tasks(running, GRACE)


async def find_strays(invocation: Invocation, messages: list[Message]) -> None:
    """If a key is missing although nothing has failed, the handler has rolled back, or has claimed in another database."""
    unproven = [it.state.attempt for it in messages if it.state.is_unproven and not it.state.is_in_doubt]
    if missing := [it for it in unproven if it and it.database and (it.stage == "known" or it.error is None)]:
        # Only the text of the log depends on it.
        with suppress(Exception):
            ours = await _first(await invocation.query(f"SELECT {WHICH_DATABASE}"))
            for attempt in missing:
                attempt.is_elsewhere = attempt.database != ours
