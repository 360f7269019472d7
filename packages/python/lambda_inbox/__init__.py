"""The effect of each SQS message exactly once, with the inbox of lambda-inbox in your own Postgres transaction."""

from __future__ import annotations

import inspect
import time
from collections.abc import Callable
from functools import wraps
from typing import TYPE_CHECKING, Any

# Only the names in __all__ are meant for users. The others could be imported from here before, and still can.
# ruff: noqa: F401
from ._batch import OUTSIDE_OF_LAMBDA, TURNS_FAIR, TURNS_MAX, Function, Incomplete, Invocation, _run, _run_batch, _run_whole
from ._driver import _check, _execute, _finish, _first, _roll_back, _started
from ._handler import RESERVE, Claim, Duplicate, Handler, Stopped, _attempt, _stopped_after
from ._item import Item, Permanent, Record, record_of
from ._key import Key, check_consumer, is_plain, key_of, system_attribute
from ._messages import Message, _is_suspect, _message, _place, _read
from ._parking import Parking, is_hopeless
from ._postgres import _give_up, _insist, _settle
from ._reading import reading_of
from ._redis import once_on_redis
from ._report import _count, _explain, _text, log
from ._setup import FIX, first_line, name_the_fix
from ._shared_name import check_name
from ._source import items_of
from ._sql import claim_sql, committed_sql

__all__ = ["Claim", "Duplicate", "Incomplete", "Permanent", "exactly_once", "once_on_redis"]

if TYPE_CHECKING:
    # Programs for release 0.1 import these too, and a strict type checker allows only what is listed.
    __all__ += ["OUTSIDE_OF_LAMBDA", "RESERVE", "Function", "Handler", "Message", "Stopped", "log"]


def exactly_once(consumer: str, query: Any, *, attribute: str | None = None) -> Callable[[Handler], Function]:
    """Turns a handler of one message into a Lambda function for SQS, Kinesis, DynamoDB streams, Kafka or Amazon MQ.

    The handler gets the record and `claim`. In a transaction of its own it calls `claim(run)` first, then does its work.
    `run` runs a text of SQL in that transaction and returns the result; a cursor will do too. For a message with nothing to
    do, the handler calls `claim.nothing()` instead.

    `query` is like `run`, but outside of any transaction. By it we ask the inbox which messages have committed. Those are
    done, whatever the handler says, and the others go back to the queue. Other sources than SQS take no single record back, so
    there the function raises `Incomplete` unless each record has committed or is parked.

    `attribute` names a message attribute that the producer sets, and that is the same if it sends a message twice. Without
    it, the SQS MessageId tells messages apart, as it does if the value is an all-zero UUID. If two different events have one
    value, the second is lost.

    A record of another source has the fields of SQS, its headers as `messageAttributes`, and its body also as `bytes`. Raise
    `Permanent` to park it at once. The query that notes a failure contains the body, so do not let your client log queries.

    The function stops a second before Lambda would. A handler that takes too long is stopped, and its message is retried. If
    `query` fails twice, the process ends on purpose, so that the next one has new connections.

    If the handler is an `async def`, what `run` and `query` return is awaited, and so must be `claim`.
    """
    check_consumer(consumer)
    _check(query, "query")
    reading = reading_of(attribute=attribute)

    def decorate(handler: Handler) -> Function:
        loop = None

        @wraps(handler)
        def function(event: dict[str, Any], context: Any) -> dict[str, Any]:
            nonlocal loop
            total = context.get_remaining_time_in_millis() / 1000 if context else OUTSIDE_OF_LAMBDA
            answer = _run(Invocation(consumer, query, handler, reading, context, total, time.monotonic() + total), event)
            if not inspect.iscoroutinefunction(handler):
                response: dict[str, Any] = _finish(answer)
                return response
            import asyncio

            # The same one each time, because connections belong to a loop.
            loop = loop or asyncio.new_event_loop()
            return loop.run_until_complete(answer)

        return function

    return decorate
