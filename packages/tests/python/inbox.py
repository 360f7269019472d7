"""Functions of create_inbox or exactly_once. Each line of standard input has an event and the setup of the function that
takes it. The field `does` of a message's body says what its handler does."""

import asyncio
import contextvars
import dataclasses
import inspect
import json
import logging
import os
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Literal

import lambda_inbox
import psycopg
import still_clock
from inbox_clients import CLIENTS
from inbox_pools import CONNECTS, fill, note_pool
from lambda_inbox import BulkError, Permanent, create_inbox, exactly_once

# Each pair lets a task go on that an earlier handler has left behind.
sleepers = []
# Each lets a thread or a task write through the `tx` of a handler that has ended.
writers = []


def show(**line):
    print(json.dumps(line), flush=True)


async def result(value):
    return await value if inspect.isawaitable(value) else value


def at_once(coroutine):
    with suppress(StopIteration):
        coroutine.send(None)


async def wake_writers():
    while writers:
        with suppress(Exception):
            await result(writers.pop()())


class Handler:
    """Each method is one thing that a handler does after its write. With a synchronous client none of them really waits."""

    def __init__(self, inbox, client, url, message, tx):
        self.inbox, self.client, self.url, self.message, self.tx = inbox, client, url, message, tx

    async def handle(self):
        if self.client.is_async:
            self.client.loop = asyncio.get_running_loop()
        body = self.message.body
        does = body.get("does") if isinstance(body, dict) else body.does
        if does == "writes through db":
            with psycopg.connect(self.url) as other:
                other.execute("INSERT INTO effect VALUES (%s)", [self.message.id])
            return
        await self.write(self.message.id)
        if does:
            await getattr(self, does.replace(" ", "_"))()

    async def write(self, id):
        await result(self.client.write(self.tx, id))

    async def sql(self, text):
        await result(self.client.run(self.tx, text))

    async def sleep(self, seconds):
        await result((still_clock.sleep_async if self.client.is_async else still_clock.sleep)(seconds))

    @asynccontextmanager
    async def nested(self):
        if self.client.is_async:
            async with self.client.nest(self.tx):
                yield
        else:
            with self.client.nest(self.tx):
                yield

    async def write_when_woken(self):
        """Writes when a later handler is in its transaction. A synchronous handler cannot wait for that."""
        if self.client.is_async:
            woken = asyncio.Event()
            sleepers.append((woken, asyncio.current_task()))
            await woken.wait()
        await self.write("late")

    async def ignore_the_stop(self):
        if self.client.is_async:
            # The package gives a cancelled task a moment to end.
            still_clock.end_wait()
        await self.write_when_woken()

    async def leaves_a_writer(self):
        if self.client.is_async:
            # The inbox waits for a handler's tasks. So this one starts later, as a timer's would.
            context = contextvars.copy_context()
            writers.append(lambda: asyncio.wait([context.run(asyncio.ensure_future, self.write("late"))], timeout=1))
            return
        thread = ThreadPoolExecutor(1)
        thread.submit(int).result()
        # If the job belonged to the handler that wakes it, its refusal would fail that handler's message.
        submit = partial(contextvars.Context().run, thread.submit)
        writers.append(lambda: submit(self.client.write, self.tx, "late").result(1))
        if hasattr(self.tx, "cursor"):
            cursor = self.tx.cursor()
            writers.append(lambda: submit(cursor.execute, "INSERT INTO effect VALUES ('late, by a cursor')").result(1))

    async def leaves_a_writer_and_fails(self):
        await self.leaves_a_writer()
        await self.fails()

    async def runs(self):
        for text in self.message.body["sql"]:
            await self.sql(text)

    async def publishes_and_runs(self):
        await self.publishes()
        await self.runs()

    async def writes_a_value(self):
        await self.write(self.message.body["value"])

    async def wakes(self):
        await wake_writers()
        while sleepers:
            woken, task = sleepers.pop()
            woken.set()
            await asyncio.wait([task], timeout=0.3)

    async def fails(self):
        raise ValueError("the card was declined")

    async def quotes_a_url(self):
        raise OSError("401 for https://shop:hunter2@tax.example/hunter2?key=hunter2")

    async def fails_in_a_query(self):
        await self.sql("SELECT * FROM missing")

    async def exits(self):
        os._exit(1)

    async def is_poison(self):
        raise Permanent("there is no such currency")

    async def swallows_an_error(self):
        with suppress(Exception):
            await self.sql("SELECT 1 / 0")

    async def commits(self):
        await self.sql("COMMIT")

    async def commits_and_swallows_the_error(self):
        with suppress(Exception):
            await self.commits()

    async def commits_by_its_client(self):
        await result(self.client.commit(self.tx))

    async def rolls_back(self):
        await self.sql("ROLLBACK")

    async def rolls_back_and_goes_on(self):
        await self.rolls_back()
        await self.write("late")

    async def commits_and_goes_on(self):
        await self.commits_and_swallows_the_error()
        await self.write("late")

    async def begins_anew(self):
        await self.sql("ROLLBACK")
        await self.sql("BEGIN")
        await self.write("late")

    async def undoes_a_savepoint(self):
        with suppress(Exception):
            async with self.nested():
                await self.write("undone")
                await self.sql("SELECT 1 / 0")

    async def fails_after_a_savepoint(self):
        async with self.nested():
            await self.write("undone")
        await self.fails()

    async def loses_its_connection(self):
        await self.sql("SELECT pg_terminate_backend(pg_backend_pid())")

    async def loses_its_connection_and_goes_on(self):
        with suppress(Exception):
            await self.loses_its_connection()
        await self.write("late")

    async def hangs(self):
        with suppress(BaseException):
            await self.sleep(3600)
        await self.ignore_the_stop()

    async def hangs_in_a_query(self):
        with suppress(BaseException), still_clock.blocked_in_pg_sleep():
            await self.sql("SELECT pg_sleep(60)")
        await self.ignore_the_stop()

    async def locks(self):
        await self.sql("LOCK deferred")

    async def locks_and_hangs_in_late_queries(self):
        """The server's own timeout begins anew with each query."""
        await self.locks()
        await self.sleep(1.5)
        for before in "SAVEPOINT s", "ROLLBACK TO SAVEPOINT s":
            with suppress(BaseException):
                await self.sql(before)
                with still_clock.blocked_in_pg_sleep():
                    await self.sql("SELECT pg_sleep(60)")

    async def locks_and_fails_beside_a_query(self):
        async def fails_later():
            await self.sleep(0.1)
            await self.fails()

        await self.locks()
        await asyncio.gather(self.sql("SELECT pg_sleep(60)"), fails_later())

    async def leaves_its_write_to_a_task(self):
        async def write():
            await self.sleep(0.02)
            await self.sql(f"UPDATE effect SET id = '{self.message.id}' WHERE id = 'unfinished'")

        if hasattr(self.tx, "flush"):
            await self.tx.flush()
        await self.sql(f"UPDATE effect SET id = 'unfinished' WHERE id = '{self.message.id}'")
        asyncio.gather(write())

    async def changes_its_role(self):
        if hasattr(self.tx, "flush"):
            await result(self.tx.flush())
        await self.sql("SET LOCAL ROLE pg_monitor")

    async def leaves_a_sibling(self):
        await asyncio.gather(self.write_when_woken(), self.fails())

    async def breaks_a_deferred_constraint(self):
        await self.sql("INSERT INTO deferred VALUES (1), (1)")

    async def publishes(self):
        await result(self.inbox.publish(self.tx, self.message.body["to"], self.message.body["text"]))

    async def publishes_with_its_cause(self):
        for text in "first", "second":
            await result(self.inbox.publish(self.tx, self.message.body["to"], text, caused_by=self.message))

    async def publishes_with_a_copy(self):
        await result(self.inbox.publish(self.tx, self.message.body["to"], "text", caused_by=dataclasses.replace(self.message)))

    async def is_named(self):
        raise BulkError([(self.message, Permanent("there is no such item"))])

    async def names_nobody(self):
        raise BulkError([])

    async def publishes_and_fails(self):
        await self.publishes()
        await self.fails()

    async def meets(self):
        await self.sql("SELECT meet()")

    async def tells(self):
        it = self.message
        told = {"body": it.body, "key": [it.key.source, it.key.id], "group": it.group, "attributes": dict(it.attributes)}
        show(told=told | {"count": it.receive_count, "idempotency": it.idempotency_key, "request": it.context.aws_request_id})


def with_create_inbox(consumer, client, url, options, is_bulk):
    inbox = create_inbox(consumer, client.db, **options)

    async def handle(given, tx):
        if is_bulk:
            show(set=[it.body.get("n") for it in given])
        for message in given if is_bulk else [given]:
            await Handler(inbox, client, url, message, tx).handle()

    def handle_at_once(given, tx):
        at_once(handle(given, tx))

    return (inbox.bulk_handler if is_bulk else inbox.handler)(handle if client.is_async else handle_at_once)


def with_exactly_once(consumer, url, options):
    connection = psycopg.connect(url, autocommit=True)

    def book(record, claim):
        sql = json.loads(record["body"]) if '"before"' in record["body"] or '"after"' in record["body"] else {}
        with connection.transaction():
            if "before" in sql:
                connection.execute(sql["before"])
            claim(connection.execute)
            if "after" in sql:
                connection.execute(sql["after"])
            if "is poison" in record["body"]:
                raise Permanent("there is no such currency")
            connection.execute("INSERT INTO effect VALUES (%s)", [record["messageId"]])
        show(told={"idempotency": claim.idempotency_key, "request": claim.context.aws_request_id})

    return exactly_once(consumer, connection.execute, **options)(book)


class Printer(logging.Handler):
    def emit(self, record):
        fields = {name: getattr(record, name, None) for name in ("consumer", "message_id", "key", "scope", "outcome", "reason")}
        show(own=fields | {"level": record.levelname.lower().removesuffix("ing"), "message": record.getMessage()})


def create(client, url, pool, consumer, form, options, copy=None):
    """Returns the function and its client. The options are written as for Node. `copy` only tells equal setups apart."""
    options = {"".join(f"_{it.lower()}" if it.isupper() else it for it in name): value for name, value in options.items()}
    if isinstance(options.get("key"), dict):
        options["key"] = lambda_inbox.JsonPointer(options["key"]["pointer"], scope_at=options["key"]["scopeAt"])
    if "schema" in options:
        from pydantic import create_model

        options["schema"] = create_model("Payment", amount=(int, ...), currency=(Literal["EUR"], ...), does=(str, ""))
    if "sqs" in options:
        import boto3

        options["sqs"] = boto3.client("sqs")
    if "logger" in options:
        options["logger"] = logging.getLogger("own")
        options["logger"].setLevel(logging.DEBUG)
        options["logger"].handlers, options["logger"].propagate = [Printer()], False
    if form == "exactlyOnce":
        return with_exactly_once(consumer, url, options), None
    opened = (CONNECTS | CLIENTS)[client](url, pool)
    if client == "asyncpg":
        note_pool(opened)
    return with_create_inbox(consumer, opened, url, options, form == "bulk"), opened


def do_chore(name, client, size):
    """What the rest of a program does between invocations. A test sends its name in place of an event."""
    chore = {"wake": wake_writers, "fill the pool": lambda: fill(client, size)}[name]
    (client.loop.run_until_complete if client.is_async else at_once)(chore())


logging.basicConfig(format="%(message)s")
still_clock.listen_for_query_timeouts()
functions = {}
for line in sys.stdin:
    delivery = json.loads(line)
    name = json.dumps(delivery["setup"])
    try:
        if name not in functions:
            functions[name] = create(**delivery["setup"])
        (function, client), event = functions[name], delivery["event"]
        if chore := isinstance(event, dict) and event.get("chore"):
            do_chore(chore, client, delivery["setup"]["pool"])
        with still_clock.invocation(delivery, aws_request_id="request-1") as context:
            show(answer=function(event, context) if event and not chore else {})
    except Exception as error:  # noqa: BLE001 - Lambda reports any error
        show(answer={"error": f"{type(error).__name__}: {error}"})
