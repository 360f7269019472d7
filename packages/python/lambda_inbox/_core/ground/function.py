"""Makes the function that Lambda calls."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable
from functools import wraps
from typing import Any

from .driver import _finish


def function_of(handler: Any, run_async: Callable[[Any, Any], Any], loop: Callable[[], Any] = lambda: None) -> Any:
    """`loop` gives the event loop that the client is tied to, if any."""
    is_async = is_async_def(handler)

    @wraps(handler)
    def function(event: Any, context: Any = None) -> Any:
        if not is_async:
            return _finish(run_async(event, context))
        from .loop import run_on_loop

        return run_on_loop(run_async(event, context), loop())

    # Otherwise a middleware would see the signature of the handler, and take the function for asynchronous.
    del function.__wrapped__
    vars(function)["run_async"] = run_async
    return function


def signature_of(function: Any) -> inspect.Signature:
    """From Python 3.14, annotations may use names that are defined later, or only for the type checker."""
    if sys.version_info >= (3, 14):
        from annotationlib import Format

        # Format.STRING would reject some valid annotations, such as those with a comprehension.
        return inspect.signature(function, follow_wrapped=False, annotation_format=Format.FORWARDREF)
    return inspect.signature(function, follow_wrapped=False)


def is_async_def(handler: Any) -> bool:
    return any(map(inspect.iscoroutinefunction, (handler, inspect.unwrap(handler), type(handler).__call__)))
