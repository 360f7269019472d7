"""The connection of one invocation, which ends before the function's time does."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import ExitStack
from typing import Any, TypeVar

from .._core.connection.open import Run, opener
from .._core.connection.variables import log_in

T = TypeVar("T")

OUT_OF_TIME = (
    "the function's time ran out; check that its subnets and security group reach the database, and that no transaction holds a lock "
    "for long, or raise its timeout"
)


def work_until(context: Any) -> float:
    """The time at which work must stop, so that the answer still gets out. We keep a tenth of the time, from 1.5 to 10 seconds."""
    left = context.get_remaining_time_in_millis() / 1000 if hasattr(context, "get_remaining_time_in_millis") else 60
    return time.monotonic() + left - min(max(left / 10, 1.5), 10)


def connected(until: float, work: Callable[[Run], T]) -> T:
    """Runs `work` on a new connection, and raises at `until`. From then on no statement begins, so an open transaction rolls back."""

    def on_connection() -> T:
        with ExitStack() as cleanups:
            run = log_in(opener(cleanups))

            def run_in_time(sql: str) -> list[dict[str, Any]]:
                if time.monotonic() >= until:
                    raise RuntimeError(OUT_OF_TIME)
                return run(sql)

            return work(run_in_time)

    return within(until, on_connection, RuntimeError(OUT_OF_TIME))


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
