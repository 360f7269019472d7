"""What only Python has: signals, event loops, sessions, and hooks of Django."""

import asyncio
import functools
import io
import json
import os
import subprocess
import sys
import time
from contextlib import ExitStack, closing, redirect_stdout, suppress
from types import SimpleNamespace
from unittest import mock

import asyncpg
import psycopg
import psycopg2
import sqlalchemy
from python import still_clock
from python.with_database import WithDatabase
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column, sessionmaker
from support import ROOT, TESTS, left_out_without, record

sys.path.insert(0, str(ROOT / "packages/python"))
from lambda_inbox import Permanent, create_inbox, exactly_once

QUEUE = "arn:aws:sqs:eu-west-1:123456789012:parcels"

DJANGO = """
import json, sys
from contextlib import suppress
from clients import Django
Django(sys.argv[1])
from django.db import connection, transaction
from lambda_inbox import create_inbox

@create_inbox("payments", connection).handler
def handler(message, tx):
    transaction.on_commit(lambda: print("hook", message.body))
    if message.body == "marks":
        transaction.set_rollback(True)
    with suppress(Exception):
        tx.cursor().execute(message.body)

handler(json.load(sys.stdin))
"""


class Base(DeclarativeBase):
    pass


class Effect(Base):
    __tablename__ = "effect"
    id: Mapped[str] = mapped_column(primary_key=True)
    amount: Mapped[int] = mapped_column(nullable=True)


class Case(WithDatabase):
    def url(self, driver):
        return self.database.url.replace("postgresql:", f"postgresql+{driver}:")

    def engine(self):
        engine = sqlalchemy.create_engine(self.url("psycopg"))
        self.addCleanup(engine.dispose)
        return engine

    def async_engine(self):
        return create_async_engine(self.url("asyncpg"), poolclass=sqlalchemy.NullPool)

    def deliver(self, function, *bodies, seconds=30):
        """Each message's outcome, its reason, and whether its effect is stored."""
        records, outcomes = [record(json.dumps(body)) for body in bodies], []
        context = SimpleNamespace(get_remaining_time_in_millis=lambda: 1000 * seconds, print_outcome=lambda *it: outcomes.append(it))
        function({"Records": records}, context)
        stored = "SELECT EXISTS (SELECT FROM effect WHERE id = '{}')"
        return [(outcome, reason, self.database.one(stored.format(id))) for id, outcome, reason in outcomes]


BOOKED = ("processed", None, True)


class CreateInboxForm(Case):
    def test_a_handler_that_does_not_fit_is_refused_at_the_start(self):
        def plain(message, tx): ...
        async def waiting(message, tx): ...
        def whole_event(event, context): ...

        for db, options, handler, fix in [
            (self.async_engine(), {}, plain, "must be an `async def`"),
            (self.engine(), {}, waiting, "without `async`"),
            (self.connecting(), {"concurrency": 2}, plain, "concurrency above 1"),
            (self.engine(), {}, whole_event, r"not \(event, context\)"),
            (self.engine(), {}, lambda message: None, "two arguments"),
        ]:
            with self.subTest(fix), self.assertRaisesRegex(TypeError, fix):
                create_inbox("payments", db, **options).handler(handler)

    def test_a_function_that_connects_shows_at_its_first_call_that_the_handler_does_not_fit(self):
        function = create_inbox("payments", lambda: asyncpg.connect(self.database.url)).handler(lambda message, tx: None)
        with self.assertRaisesRegex(TypeError, "must be an `async def`"):
            self.deliver(function, "")

    @still_clock.standing_still()
    def test_a_handler_that_swallows_its_stop_does_not_commit_and_loses_its_connection(self):
        sessions = []

        @create_inbox("payments", self.connecting()).handler
        def plain(message, tx):
            sessions.append(tx.info.backend_pid)
            with suppress(BaseException):
                still_clock.sleep(message.body)
            tx.execute("INSERT INTO effect VALUES (%s)", [message.id])

        @create_inbox("payments", self.async_engine()).handler
        async def waiting(message, tx):
            with suppress(BaseException):
                await still_clock.sleep_async(message.body)
            tx.add(Effect(id=message.id))

        for function in plain, waiting:
            (outcome, reason, is_stored), other = self.deliver(function, 60, 0)
            self.assertEqual((outcome, is_stored, other), ("failed", False, BOOKED))
            self.assertRegex(reason, "^TimeoutError: it was stopped after")
        self.assertNotEqual(*sessions)

    def test_a_handler_that_returns_failures_has_failed(self):
        @create_inbox("payments", self.engine()).handler
        def function(message, tx):
            tx.add(Effect(id=message.id))
            return {"batchItemFailures": [{"itemIdentifier": message.id}] * message.body}

        (outcome, reason, is_stored), other = self.deliver(function, 1, 0)
        self.assertEqual((outcome, is_stored, other), ("failed", False, BOOKED))
        self.assertIn("raise an error to fail", reason)

    def test_a_session_cannot_end_its_transaction(self):
        def swallows_a_flush(tx):
            tx.add(Effect(id="too much", amount=2**40))
            with suppress(Exception):
                tx.flush()

        def swallows_the_refusal(tx):
            with suppress(Exception):
                tx.rollback()

        def begins(tx):
            with tx.begin():
                pass

        steps = [Session.close, begins, swallows_the_refusal, swallows_a_flush]

        @create_inbox("payments", sessionmaker(self.engine())).handler
        def function(message, tx):
            tx.add(Effect(id=message.id))
            steps[message.body](tx)

        for (outcome, reason, is_stored), fix in zip(self.deliver(function, *range(4)), ["remove", "remove", "remove", "savepoint"]):
            self.assertEqual((outcome, is_stored), ("failed", False))
            self.assertRegex(reason, f"^BoundaryViolation.*{fix}")

    def test_a_value_that_the_database_or_a_driver_refuses_is_not_in_the_reason(self):
        @create_inbox("payments", self.engine()).handler
        def plain(message, tx):
            tx.add(Effect(id=message.id, amount=message.body))

        @create_inbox("payments", self.async_engine()).handler
        async def waiting(message, tx):
            tx.add(Effect(id=message.id, amount=message.body))

        for function in plain, waiting:
            [(_, reason, _)] = self.deliver(function, "a-secret")
            self.assertIn("invalid input", reason)
            self.assertNotIn("a-secret", reason)

    def test_a_publication_that_is_not_awaited_fails_its_message(self):
        inbox, forgotten = create_inbox("payments", self.async_engine()), []

        @inbox.handler
        async def function(message, tx):
            tx.add(Effect(id=message.id))
            forgotten.append(inbox.publish(tx, QUEUE, {}))

        [(outcome, reason, is_stored)] = self.deliver(function, "")
        forgotten[0].close()
        self.assertEqual((outcome, is_stored), ("failed", False))
        self.assertIn("await inbox.publish", reason)

    def test_the_error_within_a_group_of_tasks_counts(self):
        if sys.version_info < (3, 11):
            raise left_out_without("Python 3.11")

        async def fails():
            raise Permanent("never")

        @create_inbox("payments", self.async_engine()).handler
        async def function(message, tx):
            async with asyncio.TaskGroup() as group:
                group.create_task(fails())

        self.assertEqual(self.deliver(function, ""), [("poison", "never", False)])

    def test_a_test_with_a_running_loop_can_call_the_function(self):
        @create_inbox("payments", self.async_engine()).handler
        async def function(message, tx):
            tx.add(Effect(id=message.id))

        async def test():
            return self.deliver(function, ""), await function.run_async({"Records": [record("1")]}, object())

        self.assertEqual(asyncio.run(test()), ([BOOKED], {"batchItemFailures": []}))

    def test_a_pool_of_asyncpg_works_after_its_first_connect_has_failed(self):
        is_down, loop = True, asyncio.new_event_loop()
        self.addCleanup(loop.close)

        async def connect(*_, **options):
            return await asyncpg.connect(self.database.url + "_gone" * is_down, **options)

        pool = asyncpg.create_pool(connect=connect, min_size=1, max_size=1, loop=loop)

        @create_inbox("payments", pool).handler
        async def function(message, tx):
            await tx.execute("INSERT INTO effect VALUES ($1)", message.id)

        with self.assertRaisesRegex(Exception, "cannot use its database"):
            self.deliver(function, "")
        is_down = False
        self.assertEqual(self.deliver(function, ""), [BOOKED])
        loop.run_until_complete(pool.close())

    def test_the_hooks_of_django_run_only_after_a_true_commit(self):
        event = {"Records": [record(json.dumps(body)) for body in ("SELECT 1 / 0", "COMMIT", "ROLLBACK", "marks", "SELECT 1")]}
        output = subprocess.check_output(
            [sys.executable, "-B", "-c", DJANGO, self.database.url],
            input=json.dumps(event),
            cwd=TESTS / "python",
            env=os.environ | {"PYTHONPATH": str(ROOT / "packages/python")},
            text=True,
        )
        self.assertEqual([line for line in output.splitlines() if line.startswith("hook")], ["hook SELECT 1"])


class ExactlyOnceForm(Case):
    def test_a_large_batch_is_asked_about_in_parts_and_only_as_far_as_it_has_run(self):
        asked, ran = [], []

        def query(sql):
            asked.append(sql.count(".look_up("))
            return self.database.connection.execute(sql)

        @exactly_once("payments", query)
        def function(record, claim):
            with self.database.connection.transaction():
                claim(self.database.connection)
                ran.append(record)
            # From now on too little time is left for another message.
            if len(ran) == 520:
                clock.enter_context(mock.patch("time.monotonic", lambda now=time.monotonic: now() + 60))

        with ExitStack() as clock, redirect_stdout(io.StringIO()):
            response = function({"Records": [record("1") for _ in range(600)]}, None)
        self.assertEqual((len(response["batchItemFailures"]), [it for it in asked if it]), (80, [600, 500, 20]))

    def test_claim_takes_a_session(self):
        engine, async_engine = self.engine(), self.async_engine()

        @exactly_once("payments", self.database.connection)
        def plain(record, claim):
            with Session(engine) as session, session.begin():
                claim(session)
                session.add(Effect(id=record["messageId"]))

        @exactly_once("payments", self.database.connection)
        async def waiting(record, claim):
            async with AsyncSession(async_engine) as session, session.begin():
                await claim(session)
                session.add(Effect(id=record["messageId"]))

        self.assertEqual(self.deliver(plain, "") + self.deliver(waiting, ""), [BOOKED, BOOKED])

    def test_a_failure_harms_no_other_on_psycopg2_without_autocommit(self):
        with closing(psycopg2.connect(self.database.url)) as connection:

            @exactly_once("payments", connection.cursor())
            def function(record, claim):
                with connection, connection.cursor() as cursor:
                    claim(cursor)
                    cursor.execute("INSERT INTO effect VALUES (%s, 1 / %s)", [record["messageId"], int(record["body"])])

            self.assertEqual(self.deliver(function, 0, 1)[1], BOOKED)

    @still_clock.standing_still()
    def test_a_timeout_has_a_text(self):
        @exactly_once("payments", self.database.connection)
        async def function(record, claim):
            await still_clock.sleep_async(60)

        self.assertRegex(self.deliver(function, "")[0][1], "^TimeoutError: it was stopped after")


class Nothing(Case):
    def test_it_does_not_acknowledge_a_message_whose_forgotten_task_claims_it_and_rolls_back_during_the_batch(self):
        tasks, batch = [], [record(), record()]
        # On Python 3.9, an event belongs to the loop in which it is created.
        second_runs = functools.cache(asyncio.Event)

        async def forgotten(claim):
            await second_runs().wait()
            with closing(psycopg.connect(self.database.url)) as connection:
                await claim(connection.execute)

        @exactly_once("payments", self.database.connection.execute)
        async def handler(_, claim):
            claim.nothing()
            if tasks:
                second_runs().set()
                await tasks[0]
            else:
                tasks.append(asyncio.ensure_future(forgotten(claim)))

        with redirect_stdout(io.StringIO()) as logged:
            self.assertEqual(handler({"Records": batch}, None), {"batchItemFailures": [{"itemIdentifier": batch[0]["messageId"]}]})
        self.assertIn("its claim has not committed", logged.getvalue())
