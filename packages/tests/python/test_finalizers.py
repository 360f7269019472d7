"""What a failed handler leaves behind is finalized before its ROLLBACK, and never in a later message's transaction."""

import asyncio
import gc
import json
import traceback
from dataclasses import dataclass
from functools import partial
from types import SimpleNamespace

import psycopg
import psycopg2
from python import still_clock
from python.existing import Existing, create_inbox, put, run, save
from python.inbox_clients import Django
from support import record

from lambda_inbox import Permanent, exactly_once  # isort: skip


class Reader:
    """It refers to itself, so only the garbage collector frees its rows."""

    def __init__(self, rows):
        self.rows, self.itself = rows, self
        next(rows)


def lines(write):
    try:
        yield from "xyz"
    finally:
        write("bookmark")


def in_a_variable(rows):
    next(rows)
    raise ValueError("a line is invalid")


def in_an_earlier_error(rows):
    try:
        in_a_variable(rows)
    except ValueError:
        raise LookupError("the file is invalid") from None


def in_a_cycle(rows):
    Reader(rows)
    raise ValueError("a line is invalid")


def in_a_closure(rows):
    sum(int(next(rows)) for _ in range(2))


def in_the_object_of_an_error(rows):
    next(rows)
    return SimpleNamespace(rows=rows).misspelt


def in_collected_errors(rows):
    errors = []
    try:
        in_a_variable(rows)
    except ValueError as error:
        errors.append(error)
    raise LookupError(errors)


def in_a_stopped_handler(rows):
    next(rows)
    still_clock.sleep(60)


FAILURES = (
    in_a_variable,
    in_an_earlier_error,
    in_a_cycle,
    in_a_closure,
    in_the_object_of_an_error,
    in_collected_errors,
    in_a_stopped_handler,
)


class Finalizers(Existing):
    def setUp(self):
        # The second message collects instead, so that the moment is always the same.
        gc.disable()
        self.addCleanup(gc.enable)

    def assert_only_b_is_stored(self, function):
        """Each message has its own invocation, because the inbox keeps a handler's error until the end of the batch."""
        first, second = (self.send(function, record(body), seconds=30) for body in ('"a"', '"b"'))
        self.assertEqual((first.outcomes, first.rows, first.warnings), (["failed"], [], []), first.reason)
        self.assert_stored(second, "b")

    @still_clock.standing_still()
    def test_a_write_in_a_generators_finally_is_rolled_back(self):
        def handler(message, tx):
            write = partial(save, db) if joins else lambda id: run(tx, put(id))
            if message.body == "a":
                fail(lines(write))
            gc.collect()
            write("b")

        django = Django(self.database.url, 1).db
        self.addCleanup(django.close)
        clients = [(db, False) for db in (self.connecting(), partial(psycopg2.connect, self.database.url), django)]
        for db, joins in *clients, *((db, True) for db in self.clients()):
            for fail in FAILURES:
                with self.subTest(fail.__name__, db=db):
                    self.assert_only_b_is_stored(create_inbox("payments", db, join=joins).handler(handler))

    def test_the_error_keeps_its_lines_and_its_outcome(self):
        @dataclass(frozen=True)
        class Rejected(Exception):
            line: int

        def handler(message, tx):
            try:
                in_a_variable(lines(id))
            except ValueError as error:
                kept.append(error)
            raise Permanent("the file is invalid") from Rejected(7)

        def reraise(message, tx):
            raise kept[0]

        kept = []
        self.assertEqual(self.handle(self.connecting(), handler).outcomes, ["poison"])
        self.assertEqual(self.handle(self.connecting(), reraise).outcomes, ["failed"])
        printed = "".join(traceback.TracebackException.from_exception(kept[0]).format())
        self.assertRegex(printed, "in handler\n.*\n.* in in_a_variable\n +raise ValueError")

    def test_a_server_side_cursor_is_not_closed_in_a_later_message(self):
        def export(tx):
            with tx.cursor(name="export") as cursor:
                cursor.execute("SELECT generate_series(1, 1000)")
                yield from cursor

        def work(id, tx):
            if id == "a":
                in_a_variable(export(tx))
            gc.collect()
            run(tx, put(id))

        for connect in self.connecting(), partial(psycopg2.connect, self.database.url):
            self.assert_only_b_is_stored(create_inbox("payments", connect).handler(lambda message, tx: work(message.body, tx)))

        connection = self.connecting()()
        connection.autocommit = True

        @exactly_once("payments", connection)
        def handler(record, claim):
            with connection.transaction():
                claim(connection)
                work(json.loads(record["body"]), connection)

        self.assert_only_b_is_stored(handler)

    def test_an_asynchronous_generator_ends_before_the_rollback(self):
        async def pages(tx):
            try:
                yield 1
            finally:
                await tx.execute(put("bookmark"))
                ended.append(True)

        async def read(tx):
            rows = pages(tx)
            await rows.__anext__()
            raise ValueError("a page is invalid")

        async def handler(message, tx):
            if message.body == "a":
                await start(read(tx))
            self.assertEqual(ended, [True])
            await tx.execute(put("b"))

        inbox = create_inbox("payments", partial(psycopg.AsyncConnection.connect, self.database.url))
        for start in lambda work: work, asyncio.gather:
            ended = []
            self.assert_only_b_is_stored(inbox.handler(handler))

    def test_a_background_task_that_has_passed_its_error_on_keeps_running(self):
        async def serve(requests):
            while True:
                id, answer = await requests.get()
                try:
                    answer.set_result({"b": "b"}[id])
                except KeyError as error:
                    answer.set_exception(error)

        async def handler(message, tx):
            if not service:
                service.update(requests=(requests := asyncio.Queue()), task=asyncio.ensure_future(serve(requests)))
            service["requests"].put_nowait((message.body, answer := asyncio.Future()))
            await tx.execute(put(await answer))
            service["task"].cancel()

        service = {}
        self.assert_only_b_is_stored(create_inbox("payments", partial(psycopg.AsyncConnection.connect, self.database.url)).handler(handler))
