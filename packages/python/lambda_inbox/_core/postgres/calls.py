"""Records the calls that `once` makes during one invocation, and settles them before the invocation responds."""

from __future__ import annotations

import json
import os
import sys
import threading
import uuid
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from ..batch.invocation import Invocation, end_process
from ..clients.base import Client, Link
from ..clients.call_writes import CallWrites
from ..clients.watch.run import Run
from ..ground import clock
from ..ground.deadline import GRACE, RESERVE
from ..ground.driver import _value
from ..ground.errors import Unusable, first_line, sqlstate
from ..ground.sql import _literal, _schema, from_hex
from ..ground.threads import within
from .call_results import MISSING, CallResult, encode
from .lease import Lease

# The longest wait for the response to one query, in seconds.
RESPONSE_TIMEOUT = 3.0

# The SQLSTATEs with which the server rejects a query's arguments, its caller, its transaction or a missing function.
REJECTIONS = ("0A", "22", "25001", "3F", "42")

# The outcomes of an attempt besides a result: the service has not acted, or there is nothing to tell the database.
NOT_DONE = object()
NOTHING_TO_RECORD = object()

NO_RESPONSE = "the database did not respond in time; once needs a free connection besides the message's, in the pool and in any pooler"
SAME_CONNECTION = "once needs a connection besides the message's: make the pool or the adapter's `transaction` use a separate one each time"
DIFFERENT_RESULT = (
    "a call already has a different result, so the service may have acted twice: check the delay before a check, and any resolution by an "
    "operator"
)
NOT_STORED = "the outcome of a call was not stored, so `inboxctl calls` may list it as unknown"
STILL_RUNNING = "a call of once is still running and cannot be cancelled, so the process exits to keep it from acting after a later check"


class CallAttempt:
    """One attempt to make a call."""

    def __init__(self, run: Run, name: str, id: str | None, scope: str | None, request_hash: str, has_result: bool):
        key = run.key
        self.name = name
        # None stands for the default ID, which the SQL functions derive from the key.
        self.id = id
        self.has_result = has_result
        # The last arguments that begin_call and end_call share. The scope owns the call, and is NULL if any message may use it.
        self.origin_sql = ", ".join([_nullable(scope), from_hex(request_hash), _literal(key.source), _literal(key.id)])
        shown_id = f"key:{key.source.replace('%', '%25').replace('#', '%23')}#{key.id}" if id is None else id
        self.log_fields = {"message_id": run.message_id, "name": name, "call": name, "id": shown_id}
        # uuid4 reads from the operating system each time, so environments that were restored from one snapshot get different IDs.
        self.uuid = uuid.uuid4()
        self.label = label_of(name, shown_id)
        self.run_id = run.id
        # Whether a retry may skip the call.
        self.may_skip = False
        # What this process knows and the table may not. A stop can land anywhere, so `Calls.finish` records what is left here.
        self.outcome: object = NOTHING_TO_RECORD
        self.writes = CallWrites(run)
        self.is_write_recorded = False
        # The attempt that the table has for this call, which an operator must name.
        self.stored_attempt: str | None = None


def label_of(name: str, id: str) -> str:
    """An ID that is too long to be stored may be a whole body, so only its start is shown."""
    shown = f"{id[:32]}..." if len(id.encode(errors="replace")) > 512 else id
    return f"the call {json.dumps(name)} for {json.dumps(shown)}"


class _Query:
    """A call of an SQL function, which may be sent more than once."""

    def __init__(self, sql: str):
        self._sql = sql
        # How often it was sent and not rejected. After a failure, it may have committed unless this is zero.
        self.tries_in_doubt = 0

    async def send(self, link: Link) -> Any:
        self.tries_in_doubt += 1
        try:
            return await link.query(self._sql)
        except Exception as error:
            if sqlstate(error).startswith(REJECTIONS):
                self.tries_in_doubt -= 1
            # The client has handed out the message's own connection. The lease would otherwise close it and try again.
            if sqlstate(error) == "25001":
                raise Unusable(SAME_CONNECTION) from None
            raise


class Calls:
    """The calls of one invocation."""

    def __init__(self, invocation: Invocation, client: Client):
        self._invocation = invocation
        self._client = client
        # Concurrent messages and threads take turns on the spare connection.
        self._lock: Any = sys.modules["asyncio"].Lock() if invocation.is_async else threading.Lock()
        self._attempts: list[CallAttempt] = []
        # The tasks, coroutines, threads and futures that may still be making a call.
        self.running: set[Any] = set()

    def add(self, attempt: CallAttempt) -> None:
        self._attempts.append(attempt)

    async def begin(
        self, attempt: CallAttempt, has_time: bool, check_after: float, replaces: str | None, is_held: Callable[[], bool]
    ) -> dict[str, str]:
        """Looks up the call, and records the attempt if the call may be made. Returns the answer of begin_call, or the state "held"
        without a query if `is_held` is true when the spare connection becomes free."""
        arguments = [f"'{attempt.uuid}'" if has_time else "NULL", f"'{check_after}'", _literal(replaces) if replaces else "NULL"]
        query = self._new_query("begin_call", attempt, [*arguments, attempt.origin_sql, attempt.run_id, str(attempt.may_skip)])
        # If the response never arrives, the attempt may be recorded although no call was made.
        attempt.outcome = NOT_DONE if has_time else NOTHING_TO_RECORD
        try:
            answer = await self._send_with_lock(query, self._invocation.ends - RESERVE, is_held)
        except Exception as error:  # noqa: BLE001 - each driver has its own errors
            if not query.tries_in_doubt:
                attempt.outcome = NOTHING_TO_RECORD
            reason = f"{attempt.label} was not made: {_reason_of(error)}"
            # Only an invalid argument would fail again in a later delivery. A NUL in a literal is a syntax error.
            return {"state": "invalid" if sqlstate(error).startswith(("22", "42601")) else "retry", "reason": reason}
        attempt.stored_attempt = str(attempt.uuid) if answer["state"] == "call" else answer.get("attempt")
        if answer["state"] != "call":
            attempt.outcome = NOTHING_TO_RECORD
        return answer

    async def end(self, attempt: CallAttempt, is_last_try: bool = False) -> CallResult:
        """Records the attempt's outcome, and returns the result that later runs will get. If the database is unavailable, the handler
        still gets its result, because its message may be able to commit."""
        outcome = attempt.outcome
        has_new_write = bool(attempt.writes.first and attempt.stored_attempt) and not attempt.is_write_recorded
        if outcome is NOTHING_TO_RECORD and not has_new_write:
            return MISSING
        is_done = outcome is not NOT_DONE and outcome is not NOTHING_TO_RECORD
        result = MISSING
        with suppress(ValueError):
            result = encode(outcome) if is_done and attempt.has_result else MISSING
        result_sql = f"{from_hex(result.text.encode().hex())}, '{result.kind}'" if is_done else "NULL, NULL"
        # After NotDone, the retry makes the call again, so it repeats the write too.
        has_written = has_new_write and outcome is not NOT_DONE
        query = self._new_query("end_call", attempt, [f"'{attempt.uuid}'", result_sql, attempt.origin_sql, str(has_written)])
        fields = attempt.log_fields
        ends = self._invocation.ends
        try:
            answer = await (self._send_last(query, ends - RESERVE / 5) if is_last_try else self._send_with_lock(query, ends - RESERVE / 2))
        except Exception as error:  # noqa: BLE001 - each driver has its own errors
            if is_last_try:
                self._invocation.log("warn", NOT_STORED, {**fields, "has_acted": outcome is not NOT_DONE, "reason": _reason_of(error)})
            return result
        attempt.outcome = NOTHING_TO_RECORD
        attempt.is_write_recorded |= has_new_write
        if outcome is NOT_DONE:
            attempt.stored_attempt = None
        if not is_done:
            return MISSING
        stored = CallResult(answer["kind"], answer["result"])
        if stored != MISSING and stored.text != result.text:
            self._invocation.log("warn", DIFFERENT_RESULT, fields)
        return stored

    async def record_write(self, attempt: CallAttempt) -> None:
        """Records only that the call has written, and may run concurrently with `end`, which records it again."""
        query = self._new_query("end_call", attempt, [f"'{attempt.uuid}'", "NULL, NULL", attempt.origin_sql, "true"])
        with suppress(Exception):
            await self._send_with_lock(query, self._invocation.ends - RESERVE)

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

    def _new_query(self, function: str, attempt: CallAttempt, arguments: list[str]) -> _Query:
        key = map(_nullable, [self._invocation.consumer, attempt.name, attempt.id])
        return _Query(f"SELECT {_schema()}.{function}({', '.join([*key, *arguments])})")

    async def _send_with_lock(self, query: _Query, until: float, is_held: Callable[[], bool] = lambda: False) -> dict[str, str]:
        if self._invocation.is_async:
            async with self._lock:
                return {"state": "held"} if is_held() else await self._send(query, until)
        with self._lock:
            return await self._send(query, until)

    async def _send_last(self, query: _Query, until: float) -> dict[str, str]:
        """Does not take our lock, which a thread that hangs may hold."""
        while True:
            try:
                return await self._send(query, until)
            except Exception as error:
                # An abandoned begin_call holds the call's lock in the database while its COMMIT waits for a stalled standby.
                if sqlstate(error) != "55P03":
                    raise

    async def _send(self, query: _Query, until: float) -> dict[str, str]:
        """The SQL functions are idempotent, so a query that may have committed is repeated once."""
        try:
            return await self._send_once(query, (until - clock.now()) / 2)
        except Exception:
            if not query.tries_in_doubt:
                raise
        return await self._send_once(query, until - clock.now())

    async def _send_once(self, query: _Query, seconds: float) -> dict[str, str]:
        if seconds <= 0:
            raise RuntimeError("the function has run out of time")
        # Outside of the handler's scope, the client neither joins the message's transaction nor reports a write outside of it.
        with within(None):
            lease = Lease(self._client.spare(), self._invocation.is_async)
            text = await lease.run_within(min(seconds, RESPONSE_TIMEOUT), query.send)
        answer: dict[str, str] = json.loads(text)
        return answer


def _nullable(text: str | None) -> str:
    return "NULL" if text is None else _literal(text)


def _is_running(work: Any) -> bool:
    if isinstance(work, threading.Thread):
        return work.is_alive()
    return bool(work.cr_running if hasattr(work, "cr_running") else not work.done())


def _reason_of(error: Exception) -> str:
    is_timeout = isinstance(error, TimeoutError) or type(error).__name__ in ("PoolTimeout", "PoolError")
    return NO_RESPONSE if is_timeout else first_line(error)
