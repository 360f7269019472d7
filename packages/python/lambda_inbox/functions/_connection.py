"""The connection of one invocation, which ends before the function's time does."""

from __future__ import annotations

import os
import re
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import ExitStack
from typing import Any, TypeVar

from .._core.connection.open import Run, opener
from .._core.connection.rotation import log_in, may_be_rotating
from .._core.ground.log import json_log

T = TypeVar("T")

OUT_OF_TIME = (
    "the function's time ran out; check that its subnets and security group reach the database, and that no transaction holds a lock "
    "for long, or raise its timeout"
)

# In seconds. Aurora Serverless wakes in 15, or in 30 and more after a day's pause. RDS rotates a password in about a minute.
RETRY_MAX = 90
RETRY_PAUSE = 1

# The server is silent, hangs up, or is starting. libpq gives no SQLSTATE for a connection that failed.
NO_ANSWER = "no connection.*(timeout expired|TimeoutError|timed out|closed|connection_lost|EOF|reset by peer|the database system is)"


def work_until(context: Any) -> float:
    """The time at which work must stop, so that the answer still gets out. We keep a tenth of the time, from 1.5 to 10 seconds."""
    left = context.get_remaining_time_in_millis() / 1000 if hasattr(context, "get_remaining_time_in_millis") else 60
    return time.monotonic() + left - min(max(left / 10, 1.5), 10)


def connected(until: float, work: Callable[[Run], T]) -> T:
    """Runs `work` on a new connection, and raises at `until`. From then on no statement begins, so an open transaction rolls back."""

    def on_connection() -> T:
        with ExitStack() as cleanups:
            run = _open_patiently(opener(cleanups), until)

            def run_in_time(sql: str) -> list[dict[str, Any]]:
                if time.monotonic() >= until:
                    raise RuntimeError(OUT_OF_TIME)
                return run(sql)

            return work(run_in_time)

    return within(until, on_connection, RuntimeError(OUT_OF_TIME))


def _open_patiently(open_url: Callable[[str], Run], until: float) -> Run:
    """On Lambda it waits for a database that wakes up, and for a rotation.

    It begins no attempt after half of its time, so that the last one can still report the cause.
    """
    retry_until = time.monotonic() + min((until - time.monotonic()) / 2, RETRY_MAX)
    while True:
        try:
            return log_in(open_url)
        except RuntimeError as error:
            may_pass = re.match(NO_ANSWER, str(error)) or may_be_rotating(str(error))
            if not may_pass or not os.environ.get("AWS_LAMBDA_FUNCTION_NAME") or time.monotonic() + RETRY_PAUSE >= retry_until:
                raise
            json_log("warn", "connecting again", {"reason": str(error)})
        time.sleep(RETRY_PAUSE)


def within(until: float, work: Callable[[], T], late: Exception) -> T:
    """Raises `late` at `until`. The work has a thread of its own, because no signal stops psycopg2 or the look-up of a name."""
    result: Future[T] = Future()

    def settle() -> None:
        try:
            result.set_result(work())
        except Exception as error:  # noqa: BLE001 - the caller gets it
            result.set_exception(error)

    thread = threading.Thread(target=settle, daemon=True)
    thread.start()
    thread.join(min(until - time.monotonic(), threading.TIMEOUT_MAX))
    if not result.done():
        raise late
    return result.result()
