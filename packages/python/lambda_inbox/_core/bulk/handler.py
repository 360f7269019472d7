"""What a bulk handler gets, and how it names a message: as one that has failed, or as the cause of a publication."""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import contextmanager
from typing import Any

from ..batch.invocation import Invocation
from ..ground.errors import real_error
from ..key.key import system_attribute
from ..outbox.outbox import trace_header_for
from ..record.inbox_message import InboxMessage, _LazyMessage, message_for, origin_of
from ..record.messages import Message
from .sql import set_values


class BulkError(Exception):
    """Raise this with a `(message, error)` pair for each failed message. The bulk handler is then called again with the others."""

    def __init__(self, failed: Iterable[tuple[InboxMessage[Any], Exception]]):
        super().__init__("the handler's BulkError lists none of the messages that the handler received")
        self.failed = list(failed)
        for pair in self.failed:
            if not (isinstance(pair, (tuple, list)) and len(pair) == 2 and isinstance(pair[0], InboxMessage) and isinstance(pair[1], Exception)):
                raise TypeError('BulkError takes pairs of a message and its error: BulkError([(message, ValueError("no such item"))])')


class SomeFailed(Exception):
    """These members of a set have failed, and the others may still succeed."""

    def __init__(self, failed: list[tuple[Message, Exception]]):
        super().__init__("other messages in the same transaction failed")
        self.failed = failed


class Origin:
    """A message in one run of a bulk handler."""

    def __init__(self, invocation: Invocation, message: Message):
        self.consumer, self.context, self.message = invocation.consumer, invocation.context, message
        self._batch_size = invocation.batch_size
        self._published: dict[str, int] = {}

    @property
    def trace(self) -> str:
        return trace_header_for(system_attribute(self.message.record, "AWSTraceHeader"), self._batch_size)

    def count(self, destination: str) -> str:
        """Counts a publication, and returns the first arguments of publish_for."""
        earlier = self._published.get(destination, 0)
        self._published[destination] = earlier + 1
        return f"{set_values(self.consumer, [self.message])}, {earlier}"


def _given(member: Message, body: Any, invocation: Invocation) -> InboxMessage[Any]:
    # Without a body, the record may be binary, which needs a class of its own.
    given = message_for(member, body, invocation) if body is None else object.__new__(_LazyMessage)
    vars(given).update(body=body, id=member.record["messageId"], key=member.key, _origin=Origin(invocation, member))
    return given


def run_set(handler: Any, decode: Callable[[Message], Any], stand_in: Message, tx: Any, invocation: Invocation) -> Any:
    """Each run decodes the bodies anew, because an earlier run may have changed them."""
    messages, failed = [], []
    for member in stand_in.members or [stand_in]:
        try:
            messages.append(_given(member, decode(member), invocation))
        except Exception as error:  # noqa: BLE001 - the schema is the user's code
            failed.append((member, error))
    if failed:
        raise _error_of(stand_in, failed)
    with _naming(stand_in):
        result = handler(messages, tx)
    return _awaited(stand_in, result) if invocation.is_async and inspect.isawaitable(result) else result


async def _awaited(stand_in: Message, result: Awaitable[Any]) -> Any:
    with _naming(stand_in):
        return await result


@contextmanager
def _naming(stand_in: Message) -> Iterator[None]:
    """Finds the members that a BulkError names."""
    try:
        yield
    except Exception as raised:
        named = error.failed if isinstance(error := real_error(raised), BulkError) else []
        errors = {id(origin.message): why for given, why in named if (origin := origin_of(given))}
        if failed := [(it, errors[id(it)]) for it in stand_in.members or [stand_in] if id(it) in errors]:
            own = _error_of(stand_in, failed)
            raise own from own.__cause__
        raise


def _error_of(stand_in: Message, failed: list[tuple[Message, Exception]]) -> Exception:
    return SomeFailed(failed) if stand_in.members else failed[0][1]
