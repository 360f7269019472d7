"""The types of adapters, options and functions."""

from __future__ import annotations

from collections.abc import Awaitable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from typing import TYPE_CHECKING, Any, Literal, Protocol, TypedDict, TypeVar

if TYPE_CHECKING:
    from uuid import UUID

    from ..key.strategy import KeyOption
    from ..record.inbox_message import InboxMessage
    from ..record.reading import Envelope

Tx = TypeVar("Tx")


class Adapter(Protocol[Tx]):
    """Lets create_inbox use any client.

    It may also have a method `discard(tx)`, which closes the connection of a handler that was stopped. Without it, that connection
    is used again after the handler has ended.
    """

    def transaction(self) -> AbstractContextManager[Tx]:
        """Begins a transaction. Its block commits at its end, and rolls back after an error."""

    def query(self, sql: str, tx: Tx, /) -> object:
        """Runs a text of SQL without parameters, and returns its cursor, its rows or its first value."""


class AsyncAdapter(Protocol[Tx]):
    """Like Adapter, for asyncio."""

    def transaction(self) -> AbstractAsyncContextManager[Tx]: ...

    async def query(self, sql: str, tx: Tx, /) -> object: ...


class Logger(Protocol):
    """A logging.Logger, or the Logger of Powertools."""

    def debug(self, message: str, /, *, extra: dict[str, Any]) -> object: ...
    def info(self, message: str, /, *, extra: dict[str, Any]) -> object: ...
    def warning(self, message: str, /, *, extra: dict[str, Any]) -> object: ...
    def error(self, message: str, /, *, extra: dict[str, Any]) -> object: ...


class SharedOptions(TypedDict, total=False):
    # What tells messages apart: a JSON pointer such as "/order/id", or JsonPointer, SnsId and the like.
    key: KeyOption | None
    # A message attribute that is the key.
    attribute: str | None
    # The envelopes to remove, outermost first.
    unwrap: Sequence[Envelope]
    # JSON pointers to the fields that may differ between two copies of a message.
    may_differ: Sequence[str]
    handles_s3_test_events: bool | None
    # What happens to a message whose key has committed for another body.
    mismatch: Literal["report", "skip"] | None
    # How many messages run at once. Above 1 it needs asyncio, and as many connections.
    concurrency: int
    # Makes the pauses before a retry grow up to this. It needs `sqs`.
    retry_pause_max_seconds: int | None
    # boto3.client("sqs"), for pauses and to send what a handler publishes.
    sqs: Any
    logger: Logger | None
    # opentelemetry.trace.get_tracer(...). It gives each message a span, and each published message the attribute `traceparent`.
    tracer: Any


class Options(SharedOptions, total=False):
    # Whether Kafka records without a key keep the order of their partition. The default is True. With False they have no group.
    partition_order: bool
    # Whether failures are written to the table inbox_failure.
    failure_log: bool | None


class DynamoDBOptions(SharedOptions, total=False):
    # The table of keys. The default is LAMBDA_INBOX_DYNAMODB_TABLE.
    table: str | None
    # How long a key is kept, such as "14d"; we add 12 hours. The default is LAMBDA_INBOX_RETENTION, or else "14d".
    retention: str | None
    # If it is False, the body is not decoded.
    json: bool


class InboxOptions(Options, total=False):
    # boto3.client("sns"), to send what a handler publishes to a topic.
    sns: Any
    # Of each message's transaction: "read committed", "repeatable read" or "serializable". The default is the client's.
    isolation_level: str | None
    # All that the handler does through the client belongs to the message's transaction. Its own commits become savepoints.
    join: bool
    # These fail the message in place of a warning: a write outside of `tx`, changes that are never flushed, and a returned failure.
    strict: bool
    # If it is False, the body is not decoded.
    json: bool


class PublishOptions(TypedDict, total=False):
    group: str | int | UUID | None
    delay_seconds: int | None
    attributes: Mapping[str, object] | None
    maximum_message_size: int | None
    # Gives the message a new id with today's time, which a receiver with the time-ordered layout needs.
    fresh_id: bool
    # In a bulk handler: the message that this one follows from. If that runs again after a restore, this one gets the same id.
    caused_by: InboxMessage[Any] | None


class InboxFunction(Protocol):
    def __call__(self, event: Any, context: Any = None) -> dict[str, Any]: ...

    def run_async(self, event: Any, context: Any = None) -> Awaitable[dict[str, Any]]:
        """Runs the function in the caller's event loop."""
