"""Finalizes what a failed handler has left behind, such as a half-read generator or a server-side cursor. Otherwise the handler's error
would keep those objects alive, and their cleanup would run in the transaction of a later message."""

from __future__ import annotations

import gc

from . import clock
from .deadline import GRACE


async def finalize(errors: list[BaseException | None], is_async: bool) -> None:
    """Drops the tracebacks of the errors, which frees the handler's variables. Call it outside of the `except` block that caught them."""
    for error in _related(errors):
        error.__traceback__ = None
        if isinstance(error, AttributeError):
            error.obj = None  # type: ignore[attr-defined]
    # This frees recent reference cycles. A full collection would take too long in a large process.
    gc.collect(1)
    if is_async:
        import asyncio

        # asyncio closes each asynchronous generator in a task, which it creates in the loop's next iteration.
        await asyncio.sleep(0)
        if closing := [task for task in asyncio.all_tasks() if type(task.get_coro()).__name__ == "async_generator_athrow"]:
            await clock.wait_for_tasks(closing, GRACE)


def _related(errors: list[BaseException | None]) -> list[BaseException]:
    """The errors with their causes and contexts, and the errors among their arguments, as in an exception group."""
    found: dict[int, BaseException] = {}
    unread: list[object] = [*errors]
    while unread:
        if isinstance(error := unread.pop(), BaseException) and id(error) not in found:
            found[id(error)] = error
            unread += [error.__cause__, error.__context__]
            for argument in error.args:
                unread += argument if isinstance(argument, (list, tuple)) else [argument]
    return list(found.values())
