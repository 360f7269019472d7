"""Records the calls that `once` makes during one invocation, and settles them before the invocation responds."""

from __future__ import annotations

import json
import os
import sys
import threading
import uuid
from functools import partial
from typing import Any

from ..batch.invocation import Invocation, end_process
from ..clients.base import Client, Link
from ..ground import clock
from ..ground.deadline import GRACE, RESERVE
from ..ground.driver import _value
from ..ground.errors import Unusable, first_line, sqlstate
from ..ground.sql import _literal, _schema, from_hex
from ..ground.threads import within
from .lease import Lease

# The longest wait for the response to one query, in seconds.
RESPONSE_TIMEOUT = 3.0

# end_call stores an empty result in place of a longer one.
RESULT_BYTES_MAX = 512

# The SQLSTATE classes with which the server rejects a query's arguments, its caller or a missing function. Nothing is recorded then.
REJECTIONS = ("0A", "22", "3F", "42")

# The outcomes of an attempt besides a result: the service has not acted, or there is nothing to tell the database.
NOT_DONE = object()
NOTHING_TO_RECORD = object()

NOT_MIGRATED = "once needs version 26 of the inbox's tables, so run the migrations (`python -m lambda_inbox migrate`)"
NO_RESPONSE = "the database did not respond in time; once needs a free connection besides the message's, in the pool and in any pooler"
SAME_CONNECTION = "once needs a connection besides the message's: make the pool or the adapter's `transaction` use a separate one each time"
REPLACED = (
    "a call's result was replaced: either it is not a string of at most 512 bytes, so an empty result was stored, or the call already had "
    "a different result"
)
NOT_STORED = "the outcome of a call was not stored, so `inboxctl calls` may list it as unknown"
STILL_RUNNING = "a call of once is still running and cannot be cancelled, so the process exits to keep it from acting after a later check"


class CallAttempt:
    """One attempt to make a call."""

    def __init__(self, name: str, id: str):
        self.name = name
        self.id = id
        self.uuid = uuid.uuid4()
        self.label = f"the call {json.dumps(name)} for {json.dumps(id)}"
        # What this process knows and the table may not. A stop can land anywhere, so `Calls.finish` records what is left here.
        self.outcome: object = NOTHING_TO_RECORD


class Calls:
    def __init__(self, invocation: Invocation, client: Client):
        self._invocation = invocation
        self._client = client
        # Concurrent messages and threads take turns on the spare connection.
        self._lock: Any = sys.modules["asyncio"].Lock() if invocation.is_async else threading.Lock()
        self._attempts: list[CallAttempt] = []
        # The tasks, coroutines, threads and futures that may still be making a call.
        self.running: set[Any] = set()

    def new_attempt(self, name: str, id: str) -> CallAttempt:
        attempt = CallAttempt(name, id)
        self._attempts.append(attempt)
        return attempt

    async def begin(self, attempt: CallAttempt, has_time: bool, check_after: float, replaces: str | None) -> dict[str, str]:
        """Looks up the call, and records the attempt if the call may be made. Returns the answer of begin_call."""
        arguments = [f"'{attempt.uuid}'" if has_time else "NULL", f"'{check_after}'", _literal(replaces) if replaces else "NULL"]
        # If the response never arrives, the attempt may be recorded although no call was made.
        attempt.outcome = NOT_DONE if has_time else NOTHING_TO_RECORD
        try:
            answer = await self._query_in_turn(self._sql("begin_call", attempt, arguments), self._invocation.ends - RESERVE)
        except Exception as error:  # noqa: BLE001 - each driver has its own errors
            if _is_rejection(error):
                attempt.outcome = NOTHING_TO_RECORD
            # As a cause, the driver's error would pass for a failure of the message's own transaction.
            raise RuntimeError(f"{attempt.label} was not made: {_reason_of(error)}") from None
        if answer["state"] != "call":
            attempt.outcome = NOTHING_TO_RECORD
        return answer

    async def end(self, attempt: CallAttempt, is_last_try: bool = False) -> str:
        """Records the attempt's outcome, and returns the result that later runs will get. If the database is unavailable, the handler
        still gets its result, because its message may be able to commit."""
        outcome = attempt.outcome
        result = outcome if isinstance(outcome, str) else ""
        if outcome is NOTHING_TO_RECORD:
            return result
        # One extra byte is enough to show that a result is too long.
        digits = None if outcome is NOT_DONE else result.encode(errors="surrogatepass")[: RESULT_BYTES_MAX + 1].hex()
        sql = self._sql("end_call", attempt, [f"'{attempt.uuid}'", from_hex(digits)])
        fields = {"call": attempt.name, "id": attempt.id}
        ends = self._invocation.ends
        try:
            # A thread that hangs may hold the lock, so the last try does not wait for it.
            answer = await (self._query(sql, ends - RESERVE / 5) if is_last_try else self._query_in_turn(sql, ends - RESERVE / 2))
        except Exception as error:  # noqa: BLE001 - each driver has its own errors
            if is_last_try:
                self._invocation.log("warn", NOT_STORED, {**fields, "has_acted": outcome is not NOT_DONE, "reason": _reason_of(error)})
            return result
        attempt.outcome = NOTHING_TO_RECORD
        if outcome is not NOT_DONE and answer["result"] != ("" if outcome is None else outcome):
            self._invocation.log("warn", REPLACED, fields)
        return answer["result"]

    async def finish(self) -> None:
        """Lets running calls use the rest of the handlers' time, and records the outcomes that their handlers could not record.

        Lambda freezes the process after its response. A call that resumed later could act after another delivery's check."""
        invocation = self._invocation
        # The reference cycle would keep the batch in memory.
        invocation.calls = None
        while self._unfinished() and invocation.left > 0:
            await _value(sys.modules["asyncio" if invocation.is_async else "time"].sleep(0.002))
        if tasks := [work for work in self._unfinished() if hasattr(work, "get_coro") and work.cancel()]:
            await clock.wait_for_tasks(tasks, GRACE)
        is_any_running = bool(self._unfinished())
        for attempt in self._attempts:
            await self.end(attempt, is_last_try=True)
        if is_any_running:
            end_process(invocation.log, STILL_RUNNING)
        if invocation.is_a_test or not os.environ.get("AWS_LAMBDA_FUNCTION_NAME"):
            await self._client.close_spare()

    def _unfinished(self) -> list[Any]:
        return [work for work in self.running.copy() if _is_running(work)]

    def _sql(self, function: str, attempt: CallAttempt, arguments: list[str]) -> str:
        key = map(_literal, [self._invocation.consumer, attempt.name, attempt.id])
        return f"SELECT {_schema()}.{function}({', '.join([*key, *arguments])})"

    async def _query_in_turn(self, sql: str, until: float) -> dict[str, str]:
        if self._invocation.is_async:
            async with self._lock:
                return await self._query(sql, until)
        with self._lock:
            return await self._query(sql, until)

    async def _query(self, sql: str, until: float) -> dict[str, str]:
        """Both SQL functions are idempotent, so a failed query is repeated once."""
        try:
            return await self._query_once(sql, (until - clock.now()) / 2)
        except Exception as error:
            if _is_rejection(error):
                raise
        return await self._query_once(sql, until - clock.now())

    async def _query_once(self, sql: str, seconds: float) -> dict[str, str]:
        if seconds <= 0:
            raise RuntimeError("the function has run out of time")
        # Outside of the handler's scope, the client neither joins the message's transaction nor reports a write outside of it.
        with within(None):
            lease = Lease(self._client.spare(), self._invocation.is_async)
            text = await lease.run_within(min(seconds, RESPONSE_TIMEOUT), partial(_query_on, sql))
        answer: dict[str, str] = json.loads(text)
        return answer


async def _query_on(sql: str, link: Link) -> Any:
    try:
        return await link.query(sql)
    except Exception as error:
        # The client has handed out the message's own connection. The lease would otherwise close it and try again.
        if sqlstate(error) == "25001":
            raise Unusable(SAME_CONNECTION) from None
        raise


def _is_rejection(error: Exception) -> bool:
    return isinstance(error, Unusable) or sqlstate(error).startswith(REJECTIONS)


def _is_running(work: Any) -> bool:
    if isinstance(work, threading.Thread):
        return work.is_alive()
    return bool(work.cr_running if hasattr(work, "cr_running") else not work.done())


def _reason_of(error: Exception) -> str:
    if sqlstate(error) in ("42883", "42P01"):
        return NOT_MIGRATED
    is_timeout = isinstance(error, TimeoutError) or type(error).__name__ in ("PoolTimeout", "PoolError")
    return NO_RESPONSE if is_timeout else first_line(error)
