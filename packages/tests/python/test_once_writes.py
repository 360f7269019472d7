"""A retry skips a call of `once`, so the call and its check must not write in the message's transaction."""

import asyncio
import inspect
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial

from python.calling import BOTH_KINDS, Calling, raising
from python.test_once_clients import NAMES
from sqlalchemy import Column, Text, create_engine, orm, select
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine

from lambda_inbox import NotDone, create_inbox  # isort: skip
from lambda_inbox._core.ground.driver import _finish  # isort: skip
from lambda_inbox._core.ground.loop import run_on_loop  # isort: skip

QUEUE = "arn:aws:sqs:eu-west-1:111122223333:receipts"


class Row(orm.declarative_base()):
    __tablename__ = "effect"
    id = Column(Text, primary_key=True)


class Writing(Calling):
    def written(self):
        return [id for (id,) in self.sql("SELECT id FROM lambda_inbox.inbox_call WHERE has_written")]


class Statements(Writing):
    def deliver(self, name, step, then=None, as_check=False, **options):
        """The call or the check runs `step` with the context, and then charges. The handler catches any error."""
        client = self.client(name)

        async def work(context):
            async def steps():
                if inspect.isawaitable(pending := step(context)):
                    await pending
                return (then or self.charge)()

            function = steps if client.is_async else lambda: _finish(steps())
            with suppress(Exception):
                await context.once(self.charge if as_check else function, check=function if as_check else None, check_after_seconds=0)

        return self.send(self.function(client, work, **options))

    def test_a_write_fails_every_delivery_until_an_operator_accepts_the_call(self):
        def test(name, **options):
            first = self.deliver(name, lambda context: context.write("receipt"), **options)
            self.assert_ends(first, "poison", r"\(INSERT effect\).*after once, or into inbox.outside")
            self.assert_ends(self.run_call("connect", "1", self.charge), "poison", "has written")
            self.sql("SELECT lambda_inbox.accept_call('{}')".format(re.search(r"calls accept ([\w-]+)", first.reason)[1]))
            self.assertEqual((self.run_call("connect", "1", self.charge).values, self.charges, self.effects()), (["ch-1"], ["1"], []))

        self.for_each(NAMES, test)
        self.for_each([name for name in NAMES if "async" not in name and name != "own"], partial(test, join=True))

    def test_a_write_is_recorded_before_the_call_ends_because_the_process_may_be_killed(self):
        def test(name, **options):
            async def step(context):
                await context.write("receipt")
                until = time.monotonic() + 5
                while "async" in name and not self.written() and time.monotonic() < until:
                    await asyncio.sleep(0.01)
                seen.extend(self.written())

            seen = []
            self.assert_ends(self.deliver(name, step, **options), "poison", "has written")
            self.assertEqual((seen, self.stored()), (["1"], {"1": "ch-1"}))

        self.for_each(NAMES, test)
        self.for_each([name for name in NAMES if "async" not in name and name != "own"], partial(test, join=True))

    def test_a_read_in_the_call_and_the_writes_around_it_are_allowed(self):
        def test(name):
            async def work(context):
                await context.write("before")
                await context.once(lambda: client.run(context.tx, "SELECT id FROM effect FOR UPDATE"), result=False)
                await context.write("after")

            client = self.client(name)
            self.assert_ends(self.send(self.function(client, work)), "processed")

        self.for_each(NAMES, test)

    def test_a_write_is_recorded_unless_the_service_did_not_act(self):
        def test(name):
            self.assert_ends(self.deliver(name, lambda context: context.write("a"), raising(NotDone())), "poison", "inbox.outside$")
            self.assertEqual(self.stored(), {})
            self.assert_ends(self.deliver(name, lambda context: context.write("a"), raising(OSError())), "poison", "has written")
            self.assertEqual((self.stored(), self.written()), ({"1": None}, ["1"]))

        self.for_each(BOTH_KINDS, test)

    def test_a_check_that_writes_neither_resolves_nor_repeats_the_call(self):
        def test(case):
            name, then = case
            self.run_call(name, "1", raising(OSError()))
            [(attempt,)] = self.sql("SELECT attempt FROM lambda_inbox.inbox_call WHERE name <> ''")
            self.assert_ends(self.deliver(name, lambda context: context.write("a"), then, as_check=True), "poison", f"accept {attempt}")
            self.assertEqual((self.charges, self.stored(), self.written()), ([], {"1": None}, ["1"]))

        self.for_each([(name, then) for name in BOTH_KINDS for then in (lambda: "found", raising(NotDone()))], test)

    def test_indirect_writes_count(self):
        def insert(context):
            return context.tx.execute("INSERT INTO effect VALUES ('a')")

        def in_thread(context):
            thread = threading.Thread(target=insert, args=[context])
            thread.start()
            thread.join()

        def copy(context):
            with context.tx.cursor().copy("COPY effect (id) FROM STDIN") as rows:
                rows.write_row(["a"])

        def test(case):
            self.assert_ends(self.deliver(*case), "poison", "has written")
            self.assertIn("1", self.written())

        executor = ThreadPoolExecutor(1)
        self.addCleanup(executor.shutdown)
        cases = [
            ("connect", in_thread),
            ("connect", copy),
            ("connect", lambda context: executor.submit(insert, context).result()),
            ("connect", lambda context: context.inbox.once("inner", {}, partial(insert, context), id="2", result=False)),
            ("async connect", lambda context: asyncio.create_task(context.write("a"))),
            *((name, lambda context: context.inbox.publish(context.tx, QUEUE, "paid")) for name in BOTH_KINDS),
            *((name, lambda context: context.inbox.outside(lambda: insert(context))) for name in ("connect", "asyncpg")),
        ]
        self.for_each(cases, test)

    def test_a_write_counts_if_the_call_has_left_it_to_a_task(self):
        async def work(context):
            has_returned, tasks = asyncio.Event(), []

            async def save():
                await has_returned.wait()
                await context.write("late")

            await context.once(lambda: tasks.append(asyncio.create_task(save())))
            has_returned.set()
            await tasks[0]

        self.assert_ends(self.send(self.function("async connect", work)), "poison", "has written")
        self.assertEqual((self.effects(), self.written()), ([], ["1"]))

    def test_a_write_counts_if_it_was_refused_because_it_is_outside_of_tx(self):
        def step(context):
            with context.inbox._db.connection() as connection:
                connection.execute("INSERT INTO effect VALUES ('stray')")

        self.assert_ends(self.deliver("psycopg", step, strict=True), "failed", "outside of tx")
        self.assertEqual(self.written(), ["1"])

    def test_a_write_on_another_connection_in_outside_is_allowed(self):
        def save(pool):
            with pool.connection() as connection:
                connection.execute("INSERT INTO effect VALUES ('token')")

        self.assert_ends(self.deliver("psycopg", lambda context: context.inbox.outside(save), join=True), "processed")
        self.assertEqual(self.effects(), ["token"])

    def test_a_concurrent_write_of_the_handler_is_not_the_calls(self):
        async def work(context):
            has_begun, has_written = asyncio.Event(), asyncio.Event()

            async def call():
                has_begun.set()
                await has_written.wait()

            running = asyncio.create_task(context.once(call))
            await has_begun.wait()
            await context.write("meanwhile")
            has_written.set()
            await running

        self.for_each(
            [it for it in NAMES if "async" in it], lambda name: self.assert_ends(self.send(self.function(name, work)), "processed")
        )


class Sessions(Writing):
    def url(self, driver):
        return re.sub(r"^\w+", f"postgresql+{driver}", self.database.url)

    def deliver(self, call, joins):
        """The session has a loaded row and an unflushed one when the call begins."""
        engine = create_engine(self.url("psycopg"))
        self.addCleanup(engine.dispose)
        self.sql("INSERT INTO effect VALUES ('loaded')")
        inbox = create_inbox("payments", engine, join=joins)

        def handler(message, tx):
            session = orm.Session(engine) if joins else tx
            loaded = session.get(Row, "loaded")
            session.add(pending := Row(id="pending"))
            inbox.once("charge", {}, lambda: call(session, loaded, pending), id=1, result=False)
            if joins:
                session.commit()

        return self.send(inbox.handler(handler))

    def test_a_change_in_the_call_counts_without_a_flush(self):
        changes = [
            ("INSERT", lambda session, *_: session.add(Row(id="new"))),
            ("UPDATE", lambda _, loaded, __: setattr(loaded, "id", "changed")),
            ("UPDATE", lambda _, __, pending: setattr(pending, "id", "changed")),
            ("DELETE", lambda session, loaded, _: session.delete(loaded)),
            ("DELETE", lambda session, *_: session.query(Row).delete()),
        ]

        def test(case):
            verb, call, joins = case
            self.assert_ends(self.deliver(call, joins), "poison", f"{verb} effect")

        self.for_each([(*change, joins) for change in changes for joins in (False, True)], test)

    def test_a_call_may_flush_earlier_changes(self):
        def test(joins):
            self.assert_ends(self.deliver(lambda session, *_: session.query(Row).all(), joins), "processed")
            self.assertEqual(self.effects(), ["loaded", "pending"])

        self.for_each([False, True], test)

    def test_an_asynchronous_session_tells_the_calls_changes_from_those_of_another_task(self):
        engine = create_async_engine(self.url("asyncpg"))
        self.addCleanup(lambda: run_on_loop(engine.dispose()))
        inbox = create_inbox("payments", async_sessionmaker(engine))

        async def handler(message, tx):
            has_begun, has_changed = asyncio.Event(), asyncio.Event()

            async def call():
                has_begun.set()
                await has_changed.wait()
                await tx.execute(select(Row))
                if message.body == "changes":
                    row.id = "by the call"

            running = asyncio.create_task(inbox.once("charge", {}, call, id=message.body))
            await has_begun.wait()
            tx.add(row := Row())
            row.id = message.body
            has_changed.set()
            await running

        self.assertEqual(self.send(inbox.handler(handler), "reads", "changes").outcomes, ["processed", "poison"])
        self.assertEqual((self.effects(), self.written()), (["reads"], ["changes"]))
