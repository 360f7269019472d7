"""Follows a handler into the threads that it starts, and into the jobs that it gives to an executor. Python passes a context on only
to tasks. The process's other threads, such as those of a web server, belong to no handler."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache, wraps
from types import FunctionType
from typing import Any

from . import clock

_current: ContextVar[Scope | None] = ContextVar("scope")


class Scope:
    """One run of a handler."""

    is_over = False

    def __init__(self) -> None:
        # A test's mock is no function, and would take our wrapper away with it.
        if isinstance(ThreadPoolExecutor.submit, FunctionType) and isinstance(getattr(threading.Thread, "start", None), FunctionType):
            _follow_threads()
        # Each thread or future, with its function and arguments.
        self._started: list[tuple[Any, list[Any]]] = []

    @contextmanager
    def running(self) -> Iterator[None]:
        try:
            with within(self):
                yield
        finally:
            self.is_over = True

    def note(self, work: Any, *given: Any) -> None:
        if not self.is_over:
            self._started.append((work, list(given)))

    def threads_with(self, handles: list[Any]) -> list[Any]:
        """The threads and futures that still run, and were given one of these objects."""
        if not (running := [it for it in self._started if _runs(it[0])]):
            return []
        from .tasks import reaches

        return [work for work, given in running if reaches(given, handles)]

    def wait_for_threads(self, handles: list[Any], waits_for_all: bool) -> bool:
        """Waits a moment for those that have one of these objects, or for all. Returns whether they have ended without an error."""
        awaited = [it for it, _ in self._started if _runs(it)] if waits_for_all else self.threads_with(handles)
        if not awaited:
            return True
        from .tasks import WAIT

        until = clock.now() + WAIT
        while any(map(_runs, awaited)) and clock.now() < until:
            time.sleep(0.002)
        return not any(_runs(it) or (isinstance(it, Future) and not it.cancelled() and it.exception()) for it in awaited)


def current_scope() -> Scope | None:
    return _current.get(getattr(threading.current_thread(), "_inbox_scope", None))


@contextmanager
def within(scope: Scope | None) -> Iterator[None]:
    token = _current.set(scope)
    try:
        yield
    finally:
        _current.reset(token)


def _runs(work: Any) -> bool:
    """A daemon, such as a heartbeat, is meant to go on."""
    return not work.done() if isinstance(work, Future) else bool(work.is_alive() and not work.daemon)


@cache
def _follow_threads() -> None:
    usual_start = threading.Thread.start
    usual_submit: Any = ThreadPoolExecutor.submit

    @wraps(usual_start)
    def start(thread: Any, *arguments: Any, **options: Any) -> None:
        if scope := current_scope():
            scope.note(thread, *vars(thread).values())
            thread._inbox_scope = scope
        usual_start(thread, *arguments, **options)

    @wraps(usual_submit)
    def submit(executor: Any, job: Any, /, *arguments: Any, **options: Any) -> Any:
        if not (scope := current_scope()):
            return usual_submit(executor, job, *arguments, **options)
        # The executor may start a thread now, which will serve others too.
        with within(None):
            future = usual_submit(executor, within(scope)(job), *arguments, **options)
        scope.note(future, job, *arguments, *options.values())
        return future

    threading.Thread.start, ThreadPoolExecutor.submit = start, submit  # type: ignore[method-assign, assignment]
