"""Follows a handler into the threads that it starts, and into the jobs that it gives to an executor. Python passes a context on only
to tasks. The process's other threads, such as those of a web server, belong to no handler."""

from __future__ import annotations

import threading
import time
import weakref
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache, wraps
from types import FunctionType
from typing import Any

from . import clock
from .patches import patch_threads
from .references import reaches

# How long we wait for the threads and tasks of a handler that has returned, in seconds. A library's background task costs this once.
WAIT = 0.5

_current: ContextVar[Scope | None] = ContextVar("scope")
_calls: ContextVar[tuple[Any, ...]] = ContextVar("calls")


class Scope:
    """One run of a handler."""

    is_over = False

    def __init__(self) -> None:
        # A test's mock is no function, and would take our wrapper away with it.
        if isinstance(ThreadPoolExecutor.submit, FunctionType) and isinstance(getattr(threading.Thread, "start", None), FunctionType):
            _follow_threads()
        # We keep neither finished threads nor finished jobs, because their arguments and results can be large.
        self._threads: list[weakref.ref[threading.Thread]] = []
        self._jobs: dict[Future[Any], list[Any]] = {}
        self._older_threads = [thread for thread in threading.enumerate() if thread is not threading.current_thread()]

    @contextmanager
    def running(self) -> Iterator[None]:
        try:
            with within(self):
                yield
        finally:
            self.is_over = True
            self._older_threads = []

    def includes_caller(self) -> bool:
        """Whether the caller is the running handler's thread, or one started since. Older threads may still work on an earlier message."""
        return not self.is_over and threading.current_thread() not in self._older_threads

    def note_thread(self, thread: threading.Thread) -> None:
        if not self.is_over:
            self._threads.append(weakref.ref(thread))

    def note_job(self, future: Future[Any], given: list[Any]) -> None:
        """`given` has the job's function and arguments. A call of `once` can submit a job after its handler has ended."""
        self._jobs[future] = given
        future.add_done_callback(self._jobs.pop)

    def running_threads(self) -> set[Any]:
        """The threads and futures that still run."""
        return {work for work, _ in self._running()}

    def threads_with(self, handles: list[Any]) -> list[Any]:
        """The threads and futures that still run, and were given one of these objects."""
        return [work for work, given in self._running() if reaches(given, handles)]

    def wait_for_threads(self, handles: list[Any] | None, seconds: float = WAIT) -> bool:
        """Waits a moment for the threads and jobs that have one of these objects, or with None for all, including those that they start.
        Returns whether they have ended without an error."""
        until = clock.now() + seconds
        awaited = []
        while running := [work for work, _ in self._running()] if handles is None else self.threads_with(handles):
            awaited += running
            while any(map(_runs, running)):
                if clock.now() >= until:
                    return False
                time.sleep(0.002)
            if handles is not None:
                break
        return not any(isinstance(work, Future) and not work.cancelled() and work.exception() for work in awaited)

    def _running(self) -> list[tuple[Any, list[Any]]]:
        """Each thread or future that still runs, with its function and arguments."""
        threads = [(thread, _members_of(thread)) for reference in self._threads if (thread := reference())]
        return [(work, given) for work, given in [*threads, *self._jobs.copy().items()] if _runs(work)]


def current_scope() -> Scope | None:
    return _current.get(getattr(threading.current_thread(), "_inbox_scope", None))


@contextmanager
def within(scope: Scope | None) -> Iterator[None]:
    token = _current.set(scope)
    try:
        yield
    finally:
        _current.reset(token)


def current_calls() -> tuple[Any, ...]:
    """The calls of `once` that have led to the caller, outermost first."""
    return _calls.get(getattr(threading.current_thread(), "_inbox_calls", ()))


@contextmanager
def within_calls(calls: tuple[Any, ...]) -> Iterator[None]:
    token = _calls.set(calls)
    try:
        yield
    finally:
        _calls.reset(token)


def _members_of(thread: threading.Thread) -> list[Any]:
    """Our own attributes would lead to the transaction from every thread."""
    return [value for name, value in vars(thread).copy().items() if not name.startswith("_inbox_")]


def _runs(work: Any) -> bool:
    """A daemon, such as a heartbeat, is meant to go on."""
    return not work.done() if isinstance(work, Future) else bool(work.is_alive() and not work.daemon)


@cache
def _follow_threads() -> None:
    patch_threads(start=_wrap_start, submit=_wrap_submit)


def _wrap_start(usual_start: Any) -> Any:
    @wraps(usual_start)
    def start(thread: Any, *arguments: Any, **options: Any) -> None:
        if scope := current_scope():
            scope.note_thread(thread)
            thread._inbox_scope = scope
            thread._inbox_calls = current_calls()
        usual_start(thread, *arguments, **options)

    return start


def _wrap_submit(usual_submit: Any) -> Any:
    @wraps(usual_submit)
    def submit(executor: Any, job: Any, /, *arguments: Any, **options: Any) -> Any:
        if not (scope := current_scope()):
            return usual_submit(executor, job, *arguments, **options)
        # The executor may start a thread now, which will serve others too.
        with within(None):
            future = usual_submit(executor, within(scope)(within_calls(current_calls())(job)), *arguments, **options)
        scope.note_job(future, [job, *arguments, *options.values()])
        return future

    return submit
