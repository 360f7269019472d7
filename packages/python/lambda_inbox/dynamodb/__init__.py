"""The inbox on DynamoDB, which writes a message's key and its handler's writes in one TransactWriteItems request."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from decimal import Decimal
from json import JSONDecoder
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from .._core.batch.invocation import Invocation
from .._core.ground.function import function_of, is_async_def, signature_of
from .._core.ground.json import refuse_constant
from .._core.key.expiring import kept_ms
from .._core.record.inbox_message import InboxMessage, message_for
from .._core.record.messages import Message
from .._core.settings import READING_OPTIONS, RETRY_OPTIONS, RETRY_VARIABLES, Offer, Settings, _variable, _whole, warn_of_variables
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
    *("table", "retention", "schema", "json", "mismatch", "concurrency", *RETRY_OPTIONS, "sqs", "logger", "tracer"),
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
    """Creates an inbox on DynamoDB. Decorate your function with its `handler`.

    Args:
        consumer: A name that is unique to this function. It is stored with each key, so do not change it.
        client: `boto3.resource("dynamodb")` for plain values, in which case fractions in the body are Decimals, or
            `boto3.client("dynamodb")` for typed values. Configure short timeouts, or each unanswered request blocks a thread for a minute.
        table: The name of the table that stores the keys. Required unless LAMBDA_INBOX_DYNAMODB_TABLE is set.
        retention: How long new keys are kept, such as "14d", plus 12 hours. Defaults to LAMBDA_INBOX_RETENTION, or else to "14d".
        concurrency: How many messages run at the same time, capped at 32. Defaults to LAMBDA_INBOX_CONCURRENCY, or else to 1. A higher
            value requires an `async def` handler and `boto3.client`. Raise it only if messages write different items, because transactions
            on the same item cancel each other.
        options: `schema`, `json`, `key`, `attribute`, `unwrap`, `mismatch`, `may_differ`, `handles_s3_test_events`, `sqs`,
            `retry_pause_max_seconds`, `poison_retry_seconds`, `logger` and `tracer` work as in `create_inbox`.
    """
    return DynamoDBInbox(consumer, client, schema=schema, **options)


class DynamoDBInbox(Generic[T]):
    """An inbox on DynamoDB. Create one with `create_dynamodb_inbox`."""

    def __init__(self, consumer: str, client: Any, *, schema: Any = None, json: bool = True, **options: Any):
        check_schema(schema)
        self._settings, self._schema, self._is_json = _Settings(consumer, options), schema, json
        self._table = Table(client, options.get("table") or _variable("DYNAMODB_TABLE"), kept_ms(options.get("retention")))

    def handler(self, handler: Callable[[InboxMessage[T]], Writes | Awaitable[Writes]]) -> InboxFunction:
        """Creates a Lambda function for SQS from a handler that returns its writes, or [] if there is nothing to do. It may be async.

        The writes commit atomically with the message's key. There can be up to 99, with 4 MB in total and one per item. The handler may run
        more than once, so any write that it sends itself can happen twice. If a write depends on a read, give it a condition: when that
        fails, the handler runs again, up to three times in total.
        """
        try:
            signature_of(handler).bind("message")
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

    if not TYPE_CHECKING:

        def once(self, *_, **__):
            raise TypeError("once needs an inbox on Postgres, so the call was not made: use create_inbox, or pass message.idempotency_key")


class _Settings(Settings):
    def __init__(self, consumer: str, options: dict[str, Any]):
        self._read_shared(Offer("create_dynamodb_inbox", OPTIONS, decodes_bodies=True), consumer, options)
        concurrency = options.get("concurrency", _variable("CONCURRENCY") or 1)
        self.concurrency = min(_whole("concurrency (or LAMBDA_INBOX_CONCURRENCY)", concurrency, 1, 10_000), AT_ONCE_MAX)
        self.has_failure_log = False
        if _variable("RETENTION_PER_CONSUMER"):
            raise ValueError("LAMBDA_INBOX_RETENTION_PER_CONSUMER does not work on DynamoDB: set LAMBDA_INBOX_RETENTION for each function")
        retry_variables = () if self.sqs is None else RETRY_VARIABLES
        warn_of_variables(["DYNAMODB_TABLE", "RETENTION", "CONCURRENCY", "MISMATCH_POLICY", *retry_variables], self.log)
