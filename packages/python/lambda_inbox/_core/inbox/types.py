"""The types of adapters, options and Lambda functions. Each option is documented on the function that accepts it."""

from __future__ import annotations

from collections.abc import Awaitable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from typing import TYPE_CHECKING, Any, Literal, Protocol, TypedDict, TypeVar, Union

if TYPE_CHECKING:
    from uuid import UUID

    from ..key.strategy import KeyOption
    from ..record.inbox_message import InboxMessage
    from ..record.reading import Envelope

Tx = TypeVar("Tx")

# A TypedDict is a Mapping, but not a dict.
CallRequest = Union[Mapping[str, object], list[Any]]


class Adapter(Protocol[Tx]):
    """Lets `create_inbox` use a database client that has no built-in support. An adapter must always connect to the same database.

    Your `tx` must reject any query after its transaction has ended, because the inbox cannot stop a thread or task that still has it.

    You can add a `discard(tx)` method that closes the connection of a handler that has timed out. Without it, the connection is reused
    after the handler has ended.
    """

    def transaction(self) -> AbstractContextManager[Tx]:
        """Returns a context manager that begins a transaction, commits when the block ends, and rolls back on an exception."""

    def query(self, sql: str, tx: Tx, /) -> object:
        """Runs an SQL string without parameters in `tx`, and returns the cursor, the rows or the first value."""


class AsyncAdapter(Protocol[Tx]):
    """Like Adapter, for asyncio."""

    def transaction(self) -> AbstractAsyncContextManager[Tx]: ...

    async def query(self, sql: str, tx: Tx, /) -> object: ...


class Logger(Protocol):
    """A `logging.Logger` or a Powertools Logger."""

    def debug(self, message: str, /, *, extra: dict[str, Any]) -> object: ...
    def info(self, message: str, /, *, extra: dict[str, Any]) -> object: ...
    def warning(self, message: str, /, *, extra: dict[str, Any]) -> object: ...
    def error(self, message: str, /, *, extra: dict[str, Any]) -> object: ...


class SharedOptions(TypedDict, total=False):
    key: KeyOption | None
    attribute: str | None
    unwrap: Sequence[Envelope]
    may_differ: Sequence[str]
    handles_s3_test_events: bool | None
    mismatch: Literal["report", "skip"] | None
    concurrency: int
    retry_pause_max_seconds: int | None
    poison_retry_seconds: int | None
    sqs: Any
    logger: Logger | None
    tracer: Any


class Options(SharedOptions, total=False):
    partition_order: bool
    failure_log: bool | None
    allow_late_locks: bool


class DynamoDBOptions(SharedOptions, total=False):
    table: str | None
    retention: str | None
    json: bool


class InboxOptions(Options, total=False):
    sns: Any
    isolation_level: str | None
    join: bool
    strict: bool
    json: bool


class PublishOptions(TypedDict, total=False):
    group: str | int | UUID | None
    delay_seconds: int | None
    attributes: Mapping[str, object] | None
    maximum_message_size: int | None
    fresh_id: bool
    caused_by: InboxMessage[Any] | None


class CallOptions(TypedDict, total=False):
    id: str | int | UUID
    check_after_seconds: float
    json: bool
    shared: bool
    independent: bool


class InboxFunction(Protocol):
    def __call__(self, event: Any, context: Any = None) -> dict[str, Any]: ...

    def run_async(self, event: Any, context: Any = None) -> Awaitable[dict[str, Any]]:
        """Runs the function in the caller's event loop."""
