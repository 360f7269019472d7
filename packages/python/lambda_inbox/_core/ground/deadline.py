"""Stops work that takes too long: by a signal, or with asyncio by cancelling it.

The process's own signal handler and timer are restored afterwards, and its alarm is delayed until the end of the batch at the latest. If
that signal handler raises during an asynchronous batch, we wait a second for the batch to stop, and it may then keep its transaction open.
In rare cases, our signal leaves a `threading.Condition` or `queue.Queue` locked, or on Python 3.9 any lock, or makes a pool lose a
connection that was taken just before its `with` block. A running query gets 200 ms to be cancelled, and otherwise keeps its locks until its
statement timeout.
"""

from __future__ import annotations

import opcode
import signal
import threading
import traceback
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any

from . import clock
from .pool_calls import prepare_pool_for_stop

# What is left of the function's time for the last question to the database, and for the answer to SQS, in seconds.
RESERVE = 1.0

# The time for work to end after it was stopped, in seconds. Then a signal stops it again, because its cleanup may block too.
GRACE = 0.25

# The least time for any work, in seconds. A stop that came at once would land in the book-keeping of a pool.
LEAST = 0.05

# How many times a stop is delayed by 1 ms at the start of a `with`. After that, we assume that the work waits for a lock, and stop it.
ENTER_RETRIES = 50


class Stopped(KeyboardInterrupt):
    """Ends a handler that takes too long. Drivers know a KeyboardInterrupt, and cancel their query."""


class Deadline:
    def __init__(self, seconds: float, is_async: bool, cleanup: float = GRACE):
        self.began, self._is_async, self._cleanup = clock.now(), is_async, cleanup
        self.until = self._planned = self.began + max(seconds, LEAST)
        self.stops: list[Stopped] = []
        self.is_cancelled = False

    @property
    def has_stopped(self) -> bool:
        """It is also true if the work has caught the exception that stopped it."""
        return bool(self.stops)

    def extend(self, until: float) -> None:
        """Work that was stopped gets only a whole GRACE before the next signal."""
        if not self.stops:
            self.until = max(self.until, until)
        if not self._is_async and _can_signal():
            clock.set_alarm(GRACE if self.stops else max(self.until - clock.now(), 0.001), GRACE)

    def cancel_extension(self, until: float) -> None:
        """Undoes `extend(until)`. Once the planned time has passed, the extension stays, so that the work can finish."""
        if self.until == until and clock.now() < self._planned and not self.stops:
            self.until = self._planned
            self.extend(self._planned)

    async def run(self, work: Coroutine[Any, Any, Any]) -> Any:
        """Raises a TimeoutError if the work was stopped. A task that ignores this may still run then."""
        try:
            result = await (self._in_a_task(work) if self._is_async else self._under_a_timer(work))
        except BaseException as error:
            if isinstance(error, Stopped):
                self.stops.append(error)
            if not self.stops or self.is_cancelled:
                raise
            # The frames show where it hung.
            raise self._late().with_traceback(error.__traceback__) from None
        if self.stops:
            raise self._late()
        return result

    def _late(self) -> TimeoutError:
        return TimeoutError(f"it was stopped after {self.until - self.began:.1f} s")

    async def _under_a_timer(self, work: Coroutine[Any, Any, Any]) -> Any:
        with _stopped_after(max(self.until - clock.now(), 0.001), repeats_in=work, cleanup=self._cleanup) as self.stops:
            return await work

    async def _in_a_task(self, work: Coroutine[Any, Any, Any]) -> Any:
        import asyncio

        task = asyncio.ensure_future(work)
        try:
            while not task.done() and (left := self.until - clock.now()) > 0:
                await clock.wait_for_tasks([task], left)
        except asyncio.CancelledError:
            self.is_cancelled = True
        finally:
            if task.cancel():
                self.stops.append(Stopped())
                # Otherwise asyncio would log its error, which may quote a body.
                task.add_done_callback(lambda it: it.cancelled() or it.exception())
        if not task.done():
            await clock.wait_for_tasks([task], self._cleanup)
        # Our caller's own cancellation must not pass for a timeout, or the batch would continue.
        if self.is_cancelled:
            raise asyncio.CancelledError
        return task.result() if task.done() else None


def time_to_clean_up(until_timeout: float) -> float:
    """For a handler that owns its cleanup, such as its ROLLBACK. `until_timeout` is the function's time after the stop."""
    return max(until_timeout / 3, GRACE)


@contextmanager
def postponed() -> Iterator[float | None]:
    """For work that must not be stopped, and can limit its own time. Yields that time. The signal comes only if it overruns it."""
    seconds, interval = clock.get_alarm() if _can_signal() else (0, 0)
    if not seconds:
        yield None
        return
    until = clock.now() + seconds
    clock.set_alarm(seconds + GRACE, interval)
    try:
        yield seconds
    finally:
        clock.set_alarm(max(until - clock.now(), LEAST), interval)


@contextmanager
def application_alarm_suspended() -> Iterator[None]:
    """Suspends the process's own timer. Its signal handler may raise, which must not happen while we hold a connection."""
    began = clock.now()
    seconds, interval = clock.get_alarm() if _can_signal() else (0, 0)
    if seconds:
        clock.set_alarm(0)
    try:
        yield
    finally:
        if seconds:
            # A timer that became due meanwhile fires now.
            clock.set_alarm(max(seconds - (clock.now() - began), 0.001), interval)


def clean_up_after(stop: BaseException) -> None:
    """If a stop lands at the edge of a `with`, its cleanup runs only when the frames are freed. That must not be during a later handler."""
    traceback.clear_frames(stop.__traceback__)


@contextmanager
def called_after(seconds: float, function: Callable[[], float | None]) -> Iterator[None]:
    """For a query of psycopg2, which no signal stops: another thread must cancel it. `function` may return when to call it again."""
    ended = threading.Event()

    def call(pause: float | None) -> None:
        while not clock.wait_for_event(ended, pause):
            pause = function()

    thread = threading.Thread(target=call, args=[seconds], daemon=True)
    try:
        thread.start()
        yield
    finally:
        # It must not cancel a query of the next message.
        ended.set()
        thread.join()


def _can_signal() -> bool:
    """Only the main thread can be stopped. There Lambda calls the function."""
    return threading.current_thread() is threading.main_thread() and hasattr(signal, "SIGALRM")


@contextmanager
def _stopped_after(seconds: float, grace: float = 0, repeats_in: Any = None, cleanup: float = GRACE) -> Iterator[list[Stopped]]:
    """Yields the stops that were raised. `grace` begins when Python sees the signal, which is only after a call into C has ended.
    If `repeats_in` is a coroutine, the signal comes again `cleanup` seconds after the first stop,
    and then again and again while that runs."""
    stops: list[Stopped] = []
    if not _can_signal():
        yield stops
        return

    has_ended, retries = False, 0

    def stop(_: int, frame: FrameType | None) -> None:
        nonlocal grace, retries
        # A stop in the cleanup below would leave the timer running.
        if has_ended or (repeats_in and not repeats_in.cr_running):
            return
        if grace:
            clock.set_alarm(grace, GRACE if repeats_in else 0)
            grace = 0
        elif retries < ENTER_RETRIES and _is_entering_with(frame):
            clock.set_alarm(0.001, GRACE if repeats_in else 0)
            retries += 1
        elif repeats_in and not _prepare_stop(frame, repeats_in):
            clock.set_alarm(LEAST, GRACE)
        else:
            if repeats_in and not stops:
                clock.set_alarm(cleanup, GRACE)
            stops.append(Stopped(f"it was stopped after {seconds:.1f} s"))
            raise stops[-1]

    with application_alarm_suspended():
        own_handler = signal.signal(signal.SIGALRM, stop)
        clock.set_alarm(seconds, GRACE if repeats_in else 0)
        try:
            yield stops
        finally:
            # A signal that is on its way must not set the timer again.
            has_ended = True
            clock.set_alarm(0)
            # Python cannot restore a handler that was installed from C.
            signal.signal(signal.SIGALRM, signal.SIG_IGN if own_handler is None else own_handler)


def _is_entering_with(frame: FrameType | None) -> bool:
    """Python 3.14 handles signals right after a built-in `__enter__`. An exception there skips `__exit__`, so a lock would stay locked."""
    if frame is None or "LOAD_SPECIAL" not in opcode.opmap:
        return False
    # The argument 0 selects `__enter__`.
    load_enter = bytes([opcode.opmap["LOAD_SPECIAL"], 0])
    return frame.f_code.co_code[: frame.f_lasti].endswith(load_enter)


def _prepare_stop(innermost: FrameType | None, work: Any) -> bool:
    """Returns whether `work` can be stopped now. Only its own frames count, because the function may be called during an import."""
    frames = []
    while innermost and innermost is not work.cr_frame:
        frames.append(innermost)
        innermost = innermost.f_back
    # A stop within an import would leave that package half loaded for the life of the process.
    is_importing = any(frame.f_code.co_filename == "<frozen importlib._bootstrap>" for frame in frames)
    return not is_importing and prepare_pool_for_stop(frames)
