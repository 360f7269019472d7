"""create_inbox: the package runs each message's transaction, and the handler gets it in its client's own type."""

from __future__ import annotations

import inspect
import threading
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar
from functools import partial
from typing import TYPE_CHECKING, Any, Generic, Literal, NoReturn, TypeVar, overload

from ..batch.invocation import RESERVE, Form, Invocation, Worker, end_process
from ..clients import client_of
from ..clients.base import is_asynchronous
from ..clients.watch import watch_from_the_start
from ..clients.watch.run import current_run
from ..ground import clock
from ..ground.driver import _finish
from ..ground.errors import Unusable, first_line, sqlstate
from ..ground.function import function_of, is_async_def
from ..ground.place import place_of
from ..ground.threads import within
from ..key.key import system_attribute
from ..outbox.outbox import Outbox
from ..outcome.actions import STAYS_OPEN
from ..postgres.checks import own_names
from ..postgres.engine import Engine
from ..postgres.lease import Lease, answer_time
from ..postgres.look_up import settle
from ..postgres.skip_look_up import Streak
from ..postgres.transaction import Handling
from ..postgres.trigger import Trigger
from ..postgres.worker import TransactionWorker
from ..record.inbox_message import InboxMessage, message_for
from ..record.messages import Message
from ..settings import POSTGRES_OPTIONS, Offer, Settings, check_variables
from ..source.body import check_schema, decode
from .preload import preload

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from .types import InboxFunction, PublishOptions

OFFER = Offer(
    "create_inbox", [*POSTGRES_OPTIONS, "schema", "json", "sns", "isolation_level", "join", "strict"], decodes_bodies=True, publishes=True
)

STRICT_CANNOT_WATCH = (
    "strict cannot see the writes outside of tx with an adapter, so they are not refused and can happen twice. Its other checks still "
    "apply. Find such writes with deliver_with_failure in a test"
)

# How long `send` may take, in seconds.
SEND = 5.0

# The X-Ray header of the message whose handler runs.
_trace: ContextVar[str | None] = ContextVar("trace", default=None)

# Joined code may share a global session, so its invocations wait for each other.
_joined = threading.RLock()

T = TypeVar("T")
Body = TypeVar("Body")
Tx = TypeVar("Tx")
# Only a client without types, such as asyncpg, fits the overloads with None.
IsAsync = TypeVar("IsAsync", Literal[True], Literal[False], None)


class Inbox(Generic[Body, Tx, IsAsync]):
    """What create_inbox returns."""

    def __init__(self, consumer: str, db: Any, *, schema: Any = None, json: bool = True, **options: Any):
        check_schema(schema)
        check_variables()
        self._settings = Settings(OFFER, consumer, options)
        own_names.add(consumer)
        self._db, self._client = db, client_of(db, self._settings.joins)
        self._check_join()
        watch_from_the_start(self._client.shared)
        if self._settings.is_strict and not self._client.can_be_watched:
            self._settings.log("warn", STRICT_CANNOT_WATCH)
        self._schema, self._is_json, self._streak = schema, json, Streak()
        self._outbox = Outbox(**self._settings.senders, log=self._settings.log, is_traced=self._settings.tracer is not None)
        if self._client.is_async is False:
            self._settings.check_concurrency(is_async=False)

    @overload
    def handler(self: Inbox[Body, Tx, Literal[False]], handler: Callable[[InboxMessage[Body], Tx], None]) -> InboxFunction: ...
    @overload
    def handler(self: Inbox[Body, Tx, Literal[True]], handler: Callable[[InboxMessage[Body], Tx], Awaitable[object]]) -> InboxFunction: ...
    @overload
    def handler(self: Inbox[Body, Tx, Literal[False]], handler: Callable[[InboxMessage[Body]], object]) -> InboxFunction: ...
    def handler(self, handler: Any) -> Any:
        """Turns a handler of one message into a Lambda function for SQS, Kinesis, DynamoDB streams, Kafka or Amazon MQ.

        The handler gets the message and an open transaction. If it returns, its writes commit together with the message's key. If it
        raises, they are rolled back and the message is retried. It must not commit or roll back; savepoints are fine.

        With the option `join` it may commit and roll back, and it may take only the message.

        It is an `async def` if the client is asynchronous. A test that shares the client's connections with it then writes
        `await handler.run_async(event, context)`, because connections belong to one event loop.
        """
        call = self._with_tx(handler, is_bulk=False)

        def run(message: Message, tx: Any, invocation: Invocation) -> Any:
            body = decode(message, schema=self._schema, json=self._is_json)
            _trace.set(system_attribute(message.record, "AWSTraceHeader") or None)
            return call(message_for(message, body, invocation), tx)

        return self._function(handler, run, is_bulk=False)

    @overload
    def bulk_handler(self: Inbox[Body, Tx, Literal[False]], handler: Callable[[list[InboxMessage[Body]], Tx], None]) -> InboxFunction: ...
    @overload
    def bulk_handler(
        self: Inbox[Body, Tx, Literal[True]], handler: Callable[[list[InboxMessage[Body]], Tx], Awaitable[object]]
    ) -> InboxFunction: ...
    @overload
    def bulk_handler(self: Inbox[Body, Tx, Literal[False]], handler: Callable[[list[InboxMessage[Body]]], object]) -> InboxFunction: ...
    def bulk_handler(self, handler: Any) -> Any:
        """Like `handler`, for a handler that takes a list of messages. Its writes commit together with all their keys.

        The list is never empty, and is in the order of arrival. It has no duplicates, and at most one message of each group. If the
        handler raises, the list is halved and runs again, down to single messages. Raise BulkError to name those that have failed.
        """
        from ..postgres.bulk.handler import run_set

        call = self._with_tx(handler, is_bulk=True)
        return self._function(handler, partial(run_set, call, partial(decode, schema=self._schema, json=self._is_json)), is_bulk=True)

    def _with_tx(self, handler: Any, is_bulk: bool) -> Any:
        if self._settings.joins and _takes(handler, 1) and not (_takes(handler, 2) and _takes(inspect.unwrap(handler), 2)):
            return lambda given, _: handler(given)
        _check(handler, is_bulk)
        return handler

    def _check_join(self) -> None:
        if self._settings.joins:
            from ..clients.join import check_can_join

            check_can_join(self._client)

    def _function(self, handler: Any, run: Callable[[Message, Any, Invocation], Any], is_bulk: bool) -> Any:
        is_async = is_async_def(handler)
        if self._client.is_async not in (None, is_async):
            raise Unusable.by_mode(not is_async)
        self._settings.check_concurrency(is_async)
        self._client.is_async = is_async
        self._check_join()
        if not is_async:
            preload(self._client, self._settings.joins)
        form = _InboxCommits(Handling(run, self._client, place_of(handler)), self._client.can_replace)

        async def run_async(event: Any, context: Any = None) -> Any:
            with _joined if self._settings.joins else nullcontext(), within(None):
                return await answer(event, context)

        async def answer(event: Any, context: Any) -> Any:
            # A worker that waited for a connection would use up its message's time.
            self._settings.concurrency = min(self._settings.concurrency, self._client.size or self._settings.concurrency)
            invocation = Invocation(self._settings, context, is_async, form)
            try:
                return await Engine(invocation, self._streak, is_bulk).answer(event)
            finally:
                _trace.set(None)
                if not invocation.is_a_test:
                    await self._send(invocation.ends)

        return function_of(handler, run_async, self._client.loop)

    @overload
    def outside(self) -> AbstractContextManager[None]: ...
    @overload
    def outside(self, work: Callable[[], T] | Callable[[Any], T]) -> T: ...
    def outside(self, work: Any = None) -> Any:
        """For a write that must survive a rollback, and so can happen twice. Runs `work`, and returns its result.

        Within it, the client hands out connections of their own, which `work` must commit. If `work` takes an argument, it gets the
        client. Await the result of an `async def`. Without `work`, write `with inbox.outside():`.
        """
        if work is None:
            return self._apart()
        with self._apart():
            result = work() if _takes(work, 0) else work(self._db)

        async def awaited() -> Any:
            with self._apart():
                return await result

        return awaited() if inspect.isawaitable(result) else result

    @contextmanager
    def _apart(self) -> Iterator[None]:
        if run := current_run():
            run.before_outside()
        with within(None), self._client.apart():
            yield

    @overload
    def publish(self: Inbox[Body, Tx, None], tx: Tx, destination: str, body: object, **options: Unpack[PublishOptions]) -> Any: ...
    @overload
    def publish(
        self: Inbox[Body, Tx, Literal[False]], tx: Tx, destination: str, body: object, **options: Unpack[PublishOptions]
    ) -> str: ...
    @overload
    def publish(
        self: Inbox[Body, Tx, Literal[True]], tx: Tx, destination: str, body: object, **options: Unpack[PublishOptions]
    ) -> Coroutine[Any, Any, str]: ...
    def publish(self, tx: Any, destination: str, body: object, **options: Any) -> Any:
        """Stores a message for a queue or a topic in the transaction `tx`, and returns its id. It is sent only if `tx` commits.

        A text is sent as it is, and any other body as JSON. Outside of a handler, call `send` after your COMMIT.
        """
        stored = self._outbox.publish(self._client.runner(tx), destination, body, options, _trace.get())
        if not (is_asynchronous(tx) if self._client.is_async is None else self._client.is_async):
            return _finish(stored)
        from ..ground.tasks import note_publication

        note_publication(stored)
        return stored

    @overload
    def send(self: Inbox[Body, Tx, None]) -> Any: ...
    @overload
    def send(self: Inbox[Body, Tx, Literal[False]]) -> None: ...
    @overload
    def send(self: Inbox[Body, Tx, Literal[True]]) -> Coroutine[Any, Any, None]: ...
    def send(self) -> Any:
        """Sends what this inbox has published and you have committed. After a handler this happens by itself.

        It never raises: a message that is not sent waits for the relay."""
        sending = self._send(clock.now() + SEND)
        return sending if self._client.find_mode() else _finish(sending)

    async def _send(self, ends: float) -> None:
        def transaction(work: Any) -> Any:
            return self._lease().transaction(work, min(SEND, ends - clock.now() - RESERVE / 10))

        if self._settings.sends_outbox:
            with within(None):
                await self._outbox.send(transaction, ends, is_async=bool(self._client.is_async))

    def _lease(self) -> Lease:
        return Lease(self._client, bool(self._client.is_async))


class _InboxCommits(Form):
    def __init__(self, handling: Handling, can_replace: bool):
        self._handling, self._can_replace, self._trigger = handling, can_replace, Trigger()

    @property
    def supports_early_claim(self) -> bool:
        return self._handling.client.supports_early_claim

    async def prepare(self, invocation: Invocation) -> None:
        await self._trigger.check(invocation, with_privileges=True)

    def give_up(self, invocation: Invocation, error: Exception) -> NoReturn:
        """A pool replaces a dead connection by itself, but keeps one that is silent or leads to a reader."""
        if not self._can_replace and not invocation.acknowledges and (isinstance(error, TimeoutError) or sqlstate(error) in STAYS_OPEN):
            end_process(invocation.log, "cannot use its database, and ends to get new connections", {"reason": first_line(error)})
        super().give_up(invocation, error)

    def new_worker(self, invocation: Invocation) -> Worker:
        return TransactionWorker(invocation, self._handling)

    async def settle(self, invocation: Invocation, messages: list[Message]) -> None:
        await settle(invocation, messages)

    async def query(self, invocation: Invocation, sql: str) -> Any:
        # Each query has a connection and a transaction of its own, so there is nothing to roll back.
        if sql.startswith("ROLLBACK"):
            return None
        return await self._handling.new_lease().query(sql, answer_time(invocation))


def _takes(function: Any, count: int) -> bool:
    try:
        inspect.signature(function, follow_wrapped=False).bind(*range(count))
    except TypeError:
        return False
    return True


def _check(handler: Any, is_bulk: bool) -> None:
    first, gets, decorator = ("messages", "a list of messages", "bulk_handler") if is_bulk else ("message", "one message", "handler")
    try:
        signature = inspect.signature(handler, follow_wrapped=False)
        signature.bind("message", "tx")
    except TypeError:
        raise TypeError(f"a handler takes two arguments: {gets}, and its transaction") from None
    if [*signature.parameters][1:2] in (["context"], ["ctx"], ["_context"], ["lambda_context"]):
        raise TypeError(
            f"a handler takes ({first}, tx), not (event, context): it gets {gets} and its transaction, and Lambda's context is "
            f"message.context. Put middleware for the whole event above @inbox.{decorator}"
        )
