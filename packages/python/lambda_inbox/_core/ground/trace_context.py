"""OpenTelemetry's context. We use its API only if the program has imported it."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from typing import Any


def in_span(span: Any) -> AbstractContextManager[None]:
    """Unlike OpenTelemetry's use_span, it records no exception."""
    return nullcontext() if span is None else _attached(sys.modules["opentelemetry.trace"].set_span_in_context(span))


def untraced() -> AbstractContextManager[None]:
    """For a query with a body in its text, which a driver's span would quote."""
    api = sys.modules.get("opentelemetry.context")
    return _attached(api.set_value("suppress_instrumentation", True)) if api else nullcontext()


def active_traceparent() -> str | None:
    """That of the active span, if there is a valid one."""
    with suppress(Exception):
        if (span := sys.modules["opentelemetry.trace"].get_current_span().get_span_context()).is_valid:
            return f"00-{span.trace_id:032x}-{span.span_id:016x}-{span.trace_flags & 1:02x}"
    return None


@contextmanager
def _attached(context: object) -> Iterator[None]:
    api = sys.modules["opentelemetry.context"]
    token = api.attach(context)
    try:
        yield
    finally:
        api.detach(token)
