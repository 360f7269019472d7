"""The clock that deadlines and turns use. All times are in seconds.

Our tests replace these functions, so call them as `clock.now()` and do not import them by name. Each looks up the standard library's
function when it is called, because a user's tests may patch that after this module has loaded, as freezegun does."""

from __future__ import annotations

import signal
import threading
import time
from collections.abc import Awaitable, Callable, Iterable
from typing import Any


def now() -> float:
    return time.monotonic()


def wall_time() -> float:
    """Unlike `now`, this keeps running while Lambda has frozen the execution environment."""
    return time.time()


def set_alarm(seconds: float, interval: float = 0) -> None:
    """Sends SIGALRM after `seconds`, and then after each `interval`. Zero seconds cancel the alarm."""
    signal.setitimer(signal.ITIMER_REAL, seconds, interval)


def get_alarm() -> tuple[float, float]:
    """The time until the next SIGALRM, or zero if no alarm is set, and the alarm's interval."""
    return signal.getitimer(signal.ITIMER_REAL)


def wait_for_event(event: threading.Event, seconds: float | None) -> bool:
    """Returns whether the event was set in time."""
    return event.wait(seconds)


def wait_for_thread(thread: threading.Thread, seconds: float) -> None:
    thread.join(seconds)


def call_later(loop: Any, seconds: float, callback: Callable[[], None]) -> Any:
    """Schedules the callback on an event loop. The result has a method `cancel`."""
    return loop.call_later(seconds, callback)


async def wait_for_tasks(tasks: Iterable[Any], seconds: float) -> None:
    """Returns when all tasks have ended or the time is up. It cancels none of them."""
    import asyncio

    await asyncio.wait(tasks, timeout=seconds)


async def wait_for(work: Awaitable[Any], seconds: float) -> Any:
    """Returns the result of `work`. If the time is up first, it cancels the work and raises asyncio.TimeoutError."""
    import asyncio

    return await asyncio.wait_for(work, seconds)
