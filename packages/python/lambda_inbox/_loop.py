"""Runs an asynchronous function for Lambda, which calls it synchronously, and notes what a handler leaves running."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Coroutine, Iterator
from contextlib import contextmanager
from contextvars import ContextVar, copy_context
from typing import Any

# The tasks and publications that the current handler has begun.
_begun: ContextVar[set[Any] | None] = ContextVar("begun", default=None)

# The same loop each time and for each inbox, because connections belong to a loop.
_loops: list[asyncio.AbstractEventLoop] = []
_lock = threading.Lock()


def run_on_loop(work: Coroutine[Any, Any, Any], loop: asyncio.AbstractEventLoop | None = None) -> Any:
    """`loop` is the one that the client is tied to, if any."""
    if (running := asyncio._get_running_loop()) is None:
        with _lock:
            if not loop and not _loops:
                _loops.append(asyncio.new_event_loop())
            return (loop or _loops[0]).run_until_complete(work)
    if running is loop or running in _loops:
        work.close()
        raise RuntimeError("the client's event loop is running: write `await handler.run_async(event, context)`")
    from concurrent.futures import ThreadPoolExecutor

    # A test calls us from its own loop, and a thread can run only one.
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(copy_context().run, run_on_loop, work, loop).result()


@contextmanager
def noting(begun: set[Any]) -> Iterator[None]:
    """Adds each task that is made within, also by other such tasks, until it ends."""
    loop = asyncio.get_running_loop()
    if not isinstance(before := loop.get_task_factory(), _Factory):
        loop.set_task_factory(_Factory(before))
    token = _begun.set(begun)
    try:
        yield
    finally:
        _begun.reset(token)


def note(work: Any) -> None:
    if (begun := _begun.get()) is not None:
        begun.add(work)
        if isinstance(work, asyncio.Future):
            work.add_done_callback(begun.discard)


class _Factory:
    def __init__(self, before: Any):
        self._before = before

    def __call__(self, loop: Any, work: Any, /, **options: Any) -> Any:
        task = self._before(loop, work, **options) if self._before else asyncio.Task(work, loop=loop, **options)
        note(task)
        return task
