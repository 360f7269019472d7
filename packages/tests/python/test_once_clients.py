"""`once` with each of Python's clients. Its records are never in the message's transaction."""

import asyncio
import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from unittest import mock

import psycopg
from python.calling import Calling, pay
from python.inbox_clients import Own
from support import PgBouncer, is_chosen, record
from support.clients import PYTHON
from support.waiting import wait_until

from lambda_inbox import create_inbox  # isort: skip
from lambda_inbox.testing import deliver_with_failure, sqs_event  # isort: skip

# The two that are left out need another version of SQLAlchemy than this process has, and take their connections in the same way.
NAMES = [name for name in PYTHON if is_chosen("python", name) and name not in ("sqlalchemy 1.4", "sqlmodel")]


class Clients(Calling):
    def survives_a_rollback(self, client, **options):
        function = self.function(client, pay, **options)
        with mock.patch("sys.stdout"):
            results = deliver_with_failure(function, sqs_event('"1"'))
        self.assertEqual([it.outcome for it in results], ["failed", "processed"], results)
        self.assertEqual((self.charges, self.stored(), self.effects()), (["1"], {"1": "ch-1"}, ["ch-1"]))
        seen = self.send(function, "2", "3")
        self.assertEqual((seen.outcomes, seen.warnings, self.charges), (["processed"] * 2, [], ["1", "2", "3"]))

    def test_a_result_survives_a_rollback(self):
        self.for_each(NAMES, self.survives_a_rollback)

    def test_a_result_survives_a_rollback_with_join(self):
        names = [name for name in NAMES if "async" not in name and name != "own"]
        self.for_each(names, lambda name: self.survives_a_rollback(name, join=True))

    def test_a_result_survives_a_rollback_behind_a_pooler(self):
        pooler = PgBouncer(self.database)
        self.addCleanup(pooler.stop)
        self.for_each(["connect", "asyncpg"], lambda name: self.survives_a_rollback(self.client(name, pooler.url)))

    def test_replacing_a_dead_spare_connection_leaves_the_messages_transaction_alone(self):
        idle = "pg_stat_activity WHERE datname = current_database() AND state = 'idle' AND query LIKE 'SELECT \"lambda_inbox\".%_call(%'"

        def charge():
            self.assertTrue(self.sql(f"SELECT pg_terminate_backend(pid, 5000) FROM {idle}").fetchall())
            return self.charge()

        def test(name):
            async def work(context):
                await context.write("before")
                await context.once(charge)
                if joins:
                    with (client.db.connection if name == "psycopg" else client.db.begin)() as connection:
                        client.run(connection, "INSERT INTO effect VALUES ('after')")
                else:
                    await context.write("after")
                self.assertEqual(self.effects(), [])

            client = self.client(name)
            joins = name in ("psycopg", "sqlalchemy on psycopg", "sqlalchemy on psycopg2")
            self.assert_ends(self.send(self.function(client, work, join=joins)), "processed")
            self.assertEqual((self.stored(), self.effects()), ({"1": "ch-1"}, ["after", "before"]))

        self.for_each([name for name in NAMES if name != "own"], test)

    def test_a_pool_without_a_spare_connection_is_refused(self):
        def test(name):
            client = self.client(name, size=2 if "async" in name else 1)
            function = self.function(client, pay, concurrency=2 if client.is_async else 1)
            self.assert_ends(self.send(function), "failed", "maximum size is .*must exceed the inbox's concurrency")
            self.assertEqual(self.charges, [])

        self.for_each([name for name in NAMES if "function" not in name and name not in ("django", "own")], test)

    def test_an_adapter_that_nests_its_transactions_is_refused(self):
        connection = psycopg.connect(self.database.url, autocommit=True)
        self.addCleanup(connection.close)

        class Nesting(Own):
            @contextmanager
            def transaction(self):
                with connection.transaction():
                    yield connection

            def discard(self, tx):
                tx.close()

        self.assert_ends(self.send(self.function(Nesting(None, None), pay)), "failed", "use a separate one")
        self.assertEqual((self.charges, connection.closed), ([], False))

    def test_concurrent_messages_share_one_spare_connection_and_hold_none_during_their_calls(self):
        async def charge(id):
            self.charge(id)
            while len(self.charges) < 3:
                await asyncio.sleep(0.005)
            return id

        async def work(context):
            await context.write(await context.once(lambda: charge(context.id)))

        def test(name):
            self.assert_ends(self.send(self.function(self.client(name, size=4), work, concurrency=3), *"123"), "processed")
            self.assertEqual((sorted(self.charges), self.effects()), (list("123"), list("123")))

        self.for_each([name for name in NAMES if "async" in name], test)

    def test_a_handlers_threads_share_one_spare_connection(self):
        async def work(context):
            with ThreadPoolExecutor(4) as threads:
                results.extend(threads.map(lambda id: context.inbox.once("charge", {}, lambda: self.charge(id), id=id), "1234"))

        def test(name):
            results.clear()
            self.assert_ends(self.send(self.function(name, work)), "processed")
            self.assertEqual(results, ["ch-1", "ch-2", "ch-3", "ch-4"])

        results = []
        self.for_each(["psycopg2", "django"], test)

    def test_djangos_spare_connection_is_kept_only_on_lambda(self):
        inbox = create_inbox("payments", self.client("django").db)
        spares = "SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND query LIKE 'SELECT \"lambda_inbox\".%_call(%'"
        self.sql(spares.replace("pid", "pg_terminate_backend(pid, 5000)", 1))
        function = inbox.handler(lambda message, tx: inbox.once("charge", {}, self.charge, id=message.id))

        def invoke():
            with mock.patch("sys.stdout"):
                self.assertEqual(function({"Records": [record("1")]}), {"batchItemFailures": []})
            return self.sql(spares).fetchall()

        with mock.patch.dict(os.environ, AWS_LAMBDA_FUNCTION_NAME="payments"):
            [(pid,)] = invoke()
            self.assertEqual(invoke(), [(pid,)])
            self.sql(f"SELECT pg_terminate_backend({pid}, 5000)")
            self.assertEqual(len(invoke()), 1)
        invoke()
        wait_until(lambda: not self.sql(spares).fetchall(), "the spare connection is closed")
