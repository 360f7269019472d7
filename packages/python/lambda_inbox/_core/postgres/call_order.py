"""Decides when a call of `inbox.once` may start, given the other calls of its handler."""

from __future__ import annotations

import math
import sys
import time
from collections.abc import Callable
from contextvars import ContextVar

from ..clients.run_calls import INSIDE_ONE_CALL, NOT_REACHED
from ..clients.watch.run import Run
from ..ground import clock
from ..ground.deadline import GRACE
from ..ground.driver import _value
from .calls import CallAttempt

# For this many seconds after a run's first failed call has raised, other tasks start no independent call. `gather` does not cancel them, and the
# handler may be closing their HTTP client. A delay after every failure could use up the time of a handler that tolerates failures.
CLEANUP_SECONDS = 0.1

# A call waits at most this many seconds for a failed call with another name, because a running call may need its result, such as a token.
OTHER_NAME_SECONDS = 2.0

# How long a new call waits for the earlier ones while no other call is running. The limit grows with each receive, so that a handler
# whose concurrent tasks are slow needs no operator. It then starts over, so that a message which has really skipped a call seldom
# delays its batch.
IDLE_SECONDS_BY_RECEIVE = (0.25, 1.0, 2.0, 4.0, math.inf)

is_in_call = ContextVar("lambda_inbox.is_in_call", default=False)


class CallOrder:
    """Create it in the task or thread that awaits the call."""

    def __init__(self, run: Run, attempt: CallAttempt):
        self._run = run
        self._attempt = attempt
        self._task_id = id(sys.modules["asyncio"].current_task()) if run.invocation.is_async else 0

    def obstacle(self) -> str | None:
        """Returns the error after which this call must not start."""
        return self._run.calls.obstacle(self._attempt.may_skip)

    def raise_after_error(self) -> None:
        if reason := self.obstacle():
            raise RuntimeError(f"{self._attempt.label} was not made, because its message has failed: {INSIDE_ONE_CALL}; {reason}")

    def is_held(self, since: float) -> bool:
        """Returns whether this call must wait. A failed call delays its error until the running calls have ended, so a new call would
        delay it further, and the handler may stop at that error."""
        now = time.monotonic()
        failed_names = self._run.calls.failed.values()
        is_behind_failure = self._attempt.name in failed_names or (bool(failed_names) and now < since + OTHER_NAME_SECONDS)
        task_id, raised_at = self._run.calls.first_failure or (self._task_id, now)
        is_during_cleanup = task_id != self._task_id and now < raised_at + CLEANUP_SECONDS
        return self._may_wait() and (is_behind_failure or is_during_cleanup) and not self.obstacle()

    async def wait_for_running_calls(self) -> None:
        """Delays this call's error. In a `gather` or TaskGroup, the error could close the client that the other calls are using, and make
        their outcomes unknown."""
        calls = self._run.calls
        calls.failed[self._attempt] = self._attempt.name
        try:
            await wait_while(lambda: self._may_wait() and bool(calls.running))
        finally:
            del calls.failed[self._attempt]
        calls.first_failure = calls.first_failure or (self._task_id, time.monotonic())

    async def wait_for_earlier_calls(self) -> None:
        """Waits for concurrent tasks or threads to reach the message's earlier calls. It uses at most half of the remaining time, and
        leaves the rest for making the call or reporting the failure."""
        run, calls = self._run, self._run.calls
        until = (clock.now() + run.deadline.until) / 2
        idle_max = IDLE_SECONDS_BY_RECEIVE[(run.receives - 1) % len(IDLE_SECONDS_BY_RECEIVE)]
        idle_since = time.monotonic()
        calls.active.discard(self._attempt)
        while True:
            await _value(sys.modules["asyncio" if run.invocation.is_async else "time"].sleep(0.005))
            if calls.has_caught_up or self.obstacle():
                return
            if calls.active:
                idle_since = time.monotonic()
            # Once a call has given up, each of many independent calls must not wait again.
            if calls.has_skipped or time.monotonic() > idle_since + idle_max or clock.now() > until:
                calls.has_skipped = True
                calls.postpone(f"{self._attempt.label} was not made, because {NOT_REACHED}")

    def _may_wait(self) -> bool:
        invocation = self._run.invocation
        # A nested call would deadlock with its caller, and near the deadline, a timeout would hide the original error.
        return invocation.is_async and not is_in_call.get() and invocation.left > GRACE


async def wait_while(condition: Callable[[], bool]) -> None:
    while condition():
        await sys.modules["asyncio"].sleep(0.002)
