"""Finalizes what a failed handler has left behind, such as a half-read generator or a server-side cursor. Otherwise the handler's error
would keep those objects alive, and their cleanup would run in the transaction of a later message."""

from __future__ import annotations

import gc
import inspect
import traceback
from collections.abc import Iterable
from contextlib import suppress
from types import FrameType

from . import clock
from .deadline import GRACE
from .references import frames_of


class Finalizer:
    """Create it before the handler starts."""

    def __init__(self, is_async: bool):
        self._is_async = is_async
        self._promotions = _count_promotions()

    async def finalize(self, errors: Iterable[BaseException | None]) -> None:
        """Frees the variables in the tracebacks of the handler's errors, and then its reference cycles. The line numbers remain."""
        for frame in self._finished(frame for error in _related(errors) for frame, _ in traceback.walk_tb(error.__traceback__)):
            # A frame that is still executing refuses.
            with suppress(RuntimeError):
                frame.clear()
        # A full collection is slow in a large process, and is needed only if the handler's objects may be in the oldest generation.
        gc.collect(1 if _count_promotions() == self._promotions else 2)
        if self._is_async:
            await _wait_for_closing_generators()

    def _finished(self, frames: Iterable[FrameType]) -> list[FrameType]:
        """Leaves out the coroutines that may be suspended, such as a worker that has passed an error on. `clear` would close them."""
        if not self._is_async:
            return [frame for frame in frames if not frame.f_code.co_flags & inspect.CO_COROUTINE]
        import asyncio

        suspended = {frame for task in asyncio.all_tasks() for frame in frames_of(task)}
        return [frame for frame in frames if frame not in suspended]


def _count_promotions() -> int:
    """How often the garbage collector has moved objects into its oldest generation."""
    return sum(generation["collections"] for generation in gc.get_stats()[1:])


def _related(errors: Iterable[BaseException | None]) -> Iterable[BaseException]:
    """The errors with their causes and contexts, and the members of exception groups."""
    found: dict[int, BaseException] = {}
    unread = list(errors)
    while unread:
        if isinstance(error := unread.pop(), BaseException) and id(error) not in found:
            found[id(error)] = error
            members = getattr(error, "exceptions", None)
            unread += [error.__cause__, error.__context__, *(members if isinstance(members, tuple) else ())]
    return found.values()


async def _wait_for_closing_generators() -> None:
    """asyncio closes each asynchronous generator in a task, which it creates in the loop's next iteration."""
    import asyncio

    await asyncio.sleep(0)
    if closing := [task for task in asyncio.all_tasks() if type(task.get_coro()).__name__ == "async_generator_athrow"]:
        await clock.wait_for_tasks(closing, GRACE)
