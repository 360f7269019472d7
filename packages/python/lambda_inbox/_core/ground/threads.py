"""Follows a handler into the threads that it starts, and into the jobs that it gives to an executor. Python passes a context on only
to tasks. The process's other threads, such as those of a web server, belong to no handler."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache, wraps
from typing import Any

from .errors import BoundaryViolation

_current: ContextVar[Scope | None] = ContextVar("scope")


class Scope:
    """One run of a handler."""

    is_over = False

    def __init__(self) -> None:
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
        return self._given(handles, _runs)

    def untaken_error(self, handles: list[Any]) -> BaseException | None:
        """An executor logs no error, so nobody would learn of it."""
        return next((it.exception() for it in self._given(handles, _has_untaken_error)), None)

    def wait_for_threads(self, handles: list[Any], waits_for_all: bool) -> bool:
        """Raises if the handler's work is incomplete. Returns whether each has ended for which we have waited."""
        awaited = self.threads_with(handles)
        awaited += [it for it, _ in self._started if waits_for_all and _runs(it) and not getattr(it, "daemon", False)]
        if not awaited:
            return True
        from .tasks import WAIT

        until = time.monotonic() + WAIT
        while any(map(_runs, awaited)) and time.monotonic() < until:
            time.sleep(0.002)
        if self.threads_with(handles):
            raise BoundaryViolation("the handler returned while a thread that has its tx was still running: wait for that thread")
        for it in awaited:
            if isinstance(it, Future) and it.done() and not it.cancelled():
                it.result()
        return not any(map(_runs, awaited))

    def _given(self, handles: list[Any], counts: Callable[[Any], bool]) -> list[Any]:
        if not (found := [it for it in self._started if counts(it[0])]):
            return []
        from .tasks import reaches

        return [work for work, given in found if reaches(given, handles)]


class _Job(Future[Any]):
    was_asked = False

    def result(self, timeout: float | None = None) -> Any:
        self.was_asked = True
        return super().result(timeout)

    def exception(self, timeout: float | None = None) -> BaseException | None:
        self.was_asked = True
        return super().exception(timeout)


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
    return not work.done() if isinstance(work, Future) else bool(work.is_alive())


def _has_untaken_error(work: Any) -> bool:
    return isinstance(work, _Job) and not work.was_asked and work.done() and not work.cancelled() and work.exception() is not None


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
        if type(future) is Future:
            future.__class__ = _Job
        scope.note(future, job, *arguments, *options.values())
        return future

    threading.Thread.start, ThreadPoolExecutor.submit = start, submit  # type: ignore[method-assign, assignment]
