"""The inbox on DynamoDB, which sends a message's key and its handler's writes in one transaction."""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable, Mapping, Sequence
from decimal import Decimal
from json import JSONDecoder
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from .._core.batch.invocation import Invocation
from .._core.ground.function import function_of, is_async_def
from .._core.ground.json import refuse_constant
from .._core.key.expiring import kept_ms
from .._core.record.inbox_message import InboxMessage, message_for
from .._core.record.messages import Message
from .._core.settings import READING_OPTIONS, Offer, Settings, _variable, _whole, warn_of_variables
from .._core.source.body import DECODER, check_schema, decode
from ._batch import Batch
from ._table import Table

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from .._core.inbox.overloads import Body, Schema
    from .._core.inbox.types import DynamoDBOptions, InboxFunction

__all__ = ["DynamoDBInbox", "Writes", "create_dynamodb_inbox"]

OPTIONS = [
    *(name for name in READING_OPTIONS if name != "partition_order"),
    *("table", "retention", "schema", "json", "mismatch", "concurrency", "retry_pause_max_seconds", "sqs", "logger", "tracer"),
]

# Each request needs one of the 64 threads of ground/aws.py, and one that we have given up keeps its thread for a while.
AT_ONCE_MAX = 32

# A resource of boto3 takes no float.
WITH_DECIMALS = JSONDecoder(parse_constant=refuse_constant, parse_float=Decimal)

T = TypeVar("T")

# The entries of TransactItems.
Writes = Sequence[Mapping[str, Any]]


def create_dynamodb_inbox(
    consumer: str, client: Any, *, schema: Schema[Body] = None, **options: Unpack[DynamoDBOptions]
) -> DynamoDBInbox[Body]:
    """Makes an inbox on DynamoDB. Decorate your handler with its `handler`.

    `consumer` names the function in the table of keys. Keep it for ever, because keys are stored under it. With
    `boto3.resource("dynamodb")` as the client, your writes have plain values. With `boto3.client("dynamodb")` they have typed ones.

    `schema` is as in create_inbox, and inbox/types.py explains the other options.
    """
    return DynamoDBInbox(consumer, client, schema=schema, **options)


class DynamoDBInbox(Generic[T]):
    """What create_dynamodb_inbox returns."""

    def __init__(self, consumer: str, client: Any, *, schema: Any = None, json: bool = True, **options: Any):
        check_schema(schema)
        self._settings, self._schema, self._is_json = _Settings(consumer, options), schema, json
        self._table = Table(client, options.get("table") or _variable("DYNAMODB_TABLE"), kept_ms(options.get("retention")))

    def handler(self, handler: Callable[[InboxMessage[T]], Writes | Awaitable[Writes]]) -> InboxFunction:
        """Turns a handler of one message into a Lambda function for SQS. It may be an `async def`.

        The handler returns up to 99 writes, or [] if there is nothing to do. They commit with the message's key, or not at all. The
        handler may run more than once for a message, so whatever it writes by itself can happen twice. A write that depends on a read
        needs a condition: if that fails, the handler runs again, three times in all.
        """
        try:
            inspect.signature(handler, follow_wrapped=False).bind("message")
        except TypeError:
            raise TypeError(
                "on DynamoDB a handler takes one message, and returns its writes; Lambda's context is message.context"
            ) from None
        is_async = is_async_def(handler)
        if self._settings.concurrency > 1 and not is_async:
            raise TypeError("concurrency (or LAMBDA_INBOX_CONCURRENCY) above 1 needs an `async def` handler")
        # Each of our threads would reset the resource's one builder of conditions, while a handler uses it for a read.
        if self._settings.concurrency > 1 and self._table.is_plain:
            raise TypeError(
                'concurrency (or LAMBDA_INBOX_CONCURRENCY) above 1 needs boto3.client("dynamodb"), because a resource is not thread safe'
            )
        decoder = WITH_DECIMALS if self._table.is_plain else DECODER

        def handle(message: Message, invocation: Invocation) -> Any:
            return handler(message_for(message, decode(message, self._schema, self._is_json, decoder), invocation))

        async def run_async(event: Any, context: Any = None) -> dict[str, Any]:
            return await Batch(self._settings, context, is_async, self._table, handle).run(event)

        function: InboxFunction = function_of(handler, run_async)
        return function


class _Settings(Settings):
    def __init__(self, consumer: str, options: dict[str, Any]):
        self._read_shared(Offer("create_dynamodb_inbox", OPTIONS, decodes_bodies=True), consumer, options)
        concurrency = options.get("concurrency", _variable("CONCURRENCY") or 1)
        self.concurrency = min(_whole("concurrency (or LAMBDA_INBOX_CONCURRENCY)", concurrency, 1, 10_000), AT_ONCE_MAX)
        self.has_failure_log = False
        if _variable("RETENTION_PER_CONSUMER"):
            raise ValueError("LAMBDA_INBOX_RETENTION_PER_CONSUMER does not work on DynamoDB: set LAMBDA_INBOX_RETENTION for each function")
        pauses = [] if self.sqs is None else ["RETRY_PAUSE_MAX_S"]
        warn_of_variables(["DYNAMODB_TABLE", "RETENTION", "CONCURRENCY", "MISMATCH_POLICY", *pauses], self.log)
