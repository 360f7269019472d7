"""Spans with the names of Rust's batch/span.rs: one for the batch, and one below it for each message or set. None has an error's text,
because that may quote a body."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from importlib import import_module
from typing import Any

from ..ground.errors import first_line
from ..ground.log import Log
from ..ground.trace_context import in_span
from ..key.key import system_attribute
from ..outcome.outcomes import Judged
from ..record.messages import Message
from ..source.body import attributes_of

# See "traceparent Header" in W3C Trace Context. Only a later version than 00 may have more fields.
TRACEPARENT = re.compile(r"(?!ff|00.{54})[0-9a-f]{2}-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})(?:-|\Z)")

# Messages that have not run alone get their spans at the end. Those of a large batch would use up the reserve.
LATE_SPANS_MAX = 100


class Spans:
    """The spans of one invocation."""

    def __init__(self, consumer: str, tracer: Any, log: Log):
        self._consumer, self._tracer, self._log, self._has_warned = consumer, tracer, log, False
        # A message's span waits here for its outcome.
        self._open: dict[Message, Any] = {}
        self._ended: dict[Message, int] = {}

    @contextmanager
    def batch(self, messages: list[Message]) -> Iterator[None]:
        span = self._start(messages[0] if messages else Message({}), {"messaging.batch.message_count": len(messages)}, [])
        try:
            with in_span(span):
                yield
        finally:
            for message, left in self._open.items():
                self._end(left, {}, self._ended.get(message))
            self._end(span, {}, None)

    @contextmanager
    def around(self, message: Message) -> Iterator[None]:
        """For a message, or the stand-in of a set."""
        self._open[message] = self._take(message)
        with in_span(self._open[message]):
            yield
        self._ended[message] = time.time_ns()

    def note_outcomes(self, judged: Judged) -> None:
        late, failures_first = 0, sorted(judged, key=lambda it: it[0].state.is_done)
        for message, verdict in failures_first:
            if message in self._open or (late := late + 1) <= LATE_SPANS_MAX:
                error = {} if message.state.is_done else {"error.type": verdict.outcome}
                self._end(self._take(message), {"lambda_inbox.outcome": verdict.outcome, **error}, self._ended.pop(message, None))

    def _take(self, message: Message) -> Any:
        if message in self._open:
            return self._open.pop(message)
        if message.members:
            return self._start(message.members[0], {"messaging.batch.message_count": len(message.members)}, message.members)
        key = {"lambda_inbox.key": message.key.id, "lambda_inbox.scope": message.key.source} if message.key else {}
        return self._start(message, {"messaging.message.id": message.record["messageId"], **key}, [message])

    def _start(self, message: Message, own: dict[str, Any], linked: Sequence[Message]) -> Any:
        queue = message.item.queue if message.item else str(message.record.get("eventSourceARN") or "unknown").rpartition(":")[2]
        attributes = {
            "faas.trigger": "pubsub",
            "messaging.system": message.record["eventSource"] if message.item else "aws_sqs",
            "messaging.operation.name": "process",
            "messaging.operation.type": "process",
            "messaging.destination.name": queue,
            "messaging.consumer.group.name": self._consumer,
            **own,
        }
        with self._safely():
            api = import_module("opentelemetry.trace")
            links = [link for it in linked if (link := _link_of(it, api))]
            return self._tracer.start_span(f"process {queue}", kind=api.SpanKind.CONSUMER, attributes=attributes, links=links)

    def _end(self, span: Any, attributes: dict[str, Any], ended: int | None) -> None:
        if span is not None:
            with self._safely():
                span.set_attributes(attributes)
                span.end(ended)

    @contextmanager
    def _safely(self) -> Iterator[None]:
        try:
            yield
        except Exception as error:  # noqa: BLE001 - a faulty tracer must not change an outcome
            if not self._has_warned:
                self._log("warn", "the inbox is dropping spans because its tracer has failed", {"reason": first_line(error)})
            self._has_warned = True


def _link_of(message: Message, api: Any) -> Any:
    """The producer is a link and not a parent, because one batch has many."""
    traceparent, header = attributes_of(message.record).get("traceparent", ""), system_attribute(message.record, "AWSTraceHeader")
    if not (found := TRACEPARENT.match(traceparent) or TRACEPARENT.match(_from_xray(header))):
        return None
    trace_id, span_id, flags = (int(it, 16) for it in found.groups())
    return api.Link(api.SpanContext(trace_id, span_id, is_remote=True, trace_flags=api.TraceFlags(flags & 1)))


def _from_xray(header: str) -> str:
    """See "Tracing header" in the X-Ray Developer Guide."""
    fields = dict(field.strip().split("=", 1) for field in header.split(";") if "=" in field)
    trace_id = re.sub("^1-(.{8})-", r"\1", fields.get("Root", ""))
    return f"00-{trace_id}-{fields.get('Parent')}-{fields.get('Sampled') == '1':02x}".lower()
