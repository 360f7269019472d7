"""A stop can come at any point of a handler in Python, and the function must work afterwards."""

import asyncio
import json
import os
import re
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext, suppress
from types import SimpleNamespace

import asyncpg
import psycopg
import psycopg2
from psycopg_pool import ConnectionPool
from python import still_clock
from python.test_python import BOOKED, Case
from support import ROOT, TESTS, left_out_without, record
from support.redis_server import Server

sys.path.insert(0, str(ROOT / "packages/python"))
from lambda_inbox import create_inbox, exactly_once, once_on_redis
from lambda_inbox._core.ground.deadline import Deadline, Stopped

# Neither `claim` nor `query` shows the connection here, so we cannot close it.
HIDDEN = """
import os, uuid, psycopg, still_clock
from lambda_inbox import exactly_once

connection = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)
run = lambda sql: connection.execute(sql).fetchone()

@exactly_once("payments", run)
def handler(record, claim):
    with connection.transaction():
        claim(run)
        still_clock.sleep(float(record["body"]))

for body in "fails", "60", "0", "fails", "60", "60", "fails":
    with still_clock.invocation({"seconds": 30, "still_clock": True}) as context:
        handler({"Records": [{"messageId": str(uuid.uuid4()), "body": body}]}, context)
    print("answered", body, flush=True)
"""

# A stream's record is stopped, and the next invocation only parks another.
PARKS = HIDDEN.partition("@exactly_once")[0] + """
from lambda_inbox import Incomplete, Permanent

@exactly_once("parks", run)
def handler(record, claim):
    if record["body"] == "1":
        still_clock.sleep(60)
    raise Permanent("it is hopeless")

for number, data in ("1", "MQ=="), ("2", "Mg=="):
    record = {"eventSource": "aws:kinesis", "eventID": f"shardId-0:{number}", "eventSourceARN": "arn:aws:kinesis:eu-west-1:1:stream/a"}
    record["kinesis"] = {"partitionKey": number, "sequenceNumber": number, "data": data}
    try:
        with still_clock.invocation({"seconds": 30, "still_clock": True}) as context:
            print("answered", handler({"Records": [record]}, context), flush=True)
    except Incomplete:
        pass
"""

# The cursor dies with Django's connection.
KEEPS_A_CURSOR = """
import os, clients, still_clock
clients.Django(os.environ["DATABASE_URL"])
from django.db import connection, transaction
from lambda_inbox import exactly_once

cursor = connection.cursor()

@exactly_once("keeps", cursor)
def handler(record, claim):
    with transaction.atomic():
        claim(cursor)
        still_clock.sleep(float(record["body"]))

records = [{"messageId": body, "body": body} for body in ("0", "60")]
with still_clock.invocation({"seconds": 30, "still_clock": True}) as context:
    print("answered", handler({"Records": records}, context))
"""


class Stops(Case):
    def python(self, *arguments, **variables):
        variables = os.environ | {"DATABASE_URL": self.database.url, "PYTHONPATH": str(ROOT / "packages/python")} | variables
        command = [sys.executable, "-B", *arguments]
        return subprocess.run(command, cwd=TESTS / "python", env=variables, capture_output=True, text=True, timeout=200, check=False)

    def shared(self, connect):
        """A function that gives all callers one connection, and a new one if that is closed."""
        kept = []

        async def connection():
            if not kept or (kept[-1].is_closed() if isinstance(kept[-1], asyncpg.Connection) else kept[-1].closed):
                kept.append(await connect())
            return kept[-1]

        return connection

    def test_a_stop_within_the_book_keeping_of_a_client_breaks_no_later_message(self):
        cases = {
            "psycopg": "psycopg/transaction.py|contextlib",
            "only connection": "_savepoint",
            "django": "db/transaction.py|autocommit",
        }
        with ThreadPoolExecutor() as threads:
            for name, ran in zip(cases, threads.map(lambda it: self.python("stopped.py", *it), cases.items())):
                with self.subTest(name):
                    self.assertRegex(re.sub(r'(?m)^{"timestamp".*\n', "", ran.stdout), r"\A[1-9]\d* stops\n\Z", ran.stderr[-2000:])

    def test_a_stop_leaves_no_lock_locked_and_ends_a_wait_for_one(self):
        if sys.version_info < (3, 10):
            raise left_out_without("Python 3.10")
        lock = threading.Lock()

        async def count():
            counted = 0
            while True:
                with lock:
                    counted += 1

        def stop():
            with self.assertRaises(TimeoutError):
                Deadline(0, is_async=False).run(count()).send(None)

        for _ in range(20):
            stop()
            self.assertFalse(lock.locked())
        with lock:
            stop()

    def test_the_process_ends_if_handlers_only_fail_after_a_stop(self):
        ran = self.python("-c", HIDDEN, AWS_LAMBDA_FUNCTION_NAME="payments")
        answered = [line.split()[1] for line in ran.stdout.splitlines() if line.startswith("answered")]
        self.assertEqual((ran.returncode, answered), (1, ["fails", "60", "0", "fails", "60", "60"]), ran.stderr)
        self.assertIn("since one was stopped", ran.stdout)

    def test_the_process_does_not_end_if_a_stream_can_go_on(self):
        ran = self.python("-c", PARKS, AWS_LAMBDA_FUNCTION_NAME="parks")
        self.assertIn("answered {'batchItemFailures': []}", ran.stdout, ran.stderr)

    def test_django_keeps_a_connection_that_a_stop_has_left_in_order(self):
        ran = self.python("-c", KEEPS_A_CURSOR)
        self.assertIn("answered {'batchItemFailures': [{'itemIdentifier': '60'}]}", ran.stdout, ran.stderr)

    @still_clock.standing_still()
    def test_a_stopped_handler_has_time_to_clean_up_and_is_then_stopped_again(self):
        connection, cleaned = psycopg.connect(self.database.url, autocommit=True), []
        self.addCleanup(connection.close)

        def blocking(record, claim):
            try:
                still_clock.sleep(int(record["body"]))
            finally:
                for seconds in (0.3, 10) if int(record["body"]) else ():
                    still_clock.sleep(seconds)
                    cleaned.append(seconds)

        async def waiting(record, claim):
            try:
                await still_clock.sleep_async(int(record["body"]))
            finally:
                for seconds in (0.3, 10) if int(record["body"]) else ():
                    await still_clock.sleep_async(seconds)
                    cleaned.append(seconds)

        for handler in blocking, waiting:
            self.deliver(exactly_once("payments", connection)(handler), 60, 0, seconds=2.4)
        server = Server()
        self.addCleanup(server.stop)
        event = {"Records": [record(body) for body in ("0", "60", "0")]}
        once_on_redis("mails", server.client)(blocking)(event, SimpleNamespace(get_remaining_time_in_millis=lambda: 2400))
        self.assertEqual(cleaned, [0.3, 0.3, 0.3])

    @still_clock.standing_still()
    def test_a_slow_query_does_not_close_the_connection_of_the_handlers(self):
        outside, inside, pauses = psycopg2.connect(self.database.url), psycopg2.connect(self.database.url), []
        self.addCleanup(outside.close)
        self.addCleanup(inside.close)
        outside.autocommit = True

        def query(sql):
            with outside.cursor() as cursor:
                cursor.execute(sql)
                if pauses:
                    still_clock.advance(pauses.pop())
                return cursor.fetchone()

        @exactly_once("payments", query)
        def handler(record, claim):
            with inside, inside.cursor() as cursor:
                claim(cursor)
                cursor.execute("INSERT INTO effect VALUES (%s)", [record["messageId"]])
            pauses.append(json.loads(record["body"]))

        self.assertEqual([self.deliver(handler, 29.1), self.deliver(handler, 0)], [[BOOKED], [BOOKED]])

    @still_clock.standing_still()
    def test_a_turn_that_ends_while_the_pool_hands_out_a_connection_loses_none(self):
        class Pool(ConnectionPool):
            def getconn(self, timeout=None):
                connection = super().getconn(timeout)
                if is_late and is_late.pop():
                    still_clock.sleep(timeout + 0.01 if timeout else 10)
                return connection

        is_late = []
        with Pool(self.database.url, min_size=1, max_size=1, timeout=2) as pool:
            pool.wait()

            @create_inbox("payments", pool).handler
            def handler(message, tx):
                tx.execute("INSERT INTO effect VALUES (%s)", [message.id])

            # The first connection is for the question about duplicates, and the second for the message.
            is_late += [True, False]
            self.deliver(handler, "", seconds=1.3)
            self.assertEqual((is_late, self.deliver(handler, "")), ([], [BOOKED]))

    @still_clock.standing_still()
    def test_a_cancellation_within_begin_breaks_no_later_message(self):
        class Replaceable(asyncpg.Connection):
            """It has no slots, so its methods can be replaced."""

        connect = self.shared(lambda: asyncpg.connect(self.database.url, connection_class=Replaceable))

        async def query(sql):
            return await (await connect()).fetchval(sql)

        @exactly_once("payments", query)
        async def handler(record, claim):
            connection = await connect()
            if record["body"] == '"late"':
                # BEGIN gets no answer, so the turn ends there.
                connection.execute = lambda _: still_clock.sleep_async(60)
            try:
                async with connection.transaction():
                    await claim(connection.fetchval)
                    await connection.execute("INSERT INTO effect VALUES ($1)", record["messageId"])
            finally:
                vars(connection).pop("execute", None)

        self.assertEqual(self.deliver(handler, ""), [BOOKED])
        self.assertEqual(self.deliver(handler, "late")[0][0], "failed")
        self.assertEqual(self.deliver(handler, ""), [BOOKED])

    def test_no_transaction_ends_under_a_handler_that_goes_on(self):
        connect = self.shared(lambda: psycopg.AsyncConnection.connect(self.database.url, autocommit=True))

        async def query(sql):
            return await (await connect()).execute(sql)

        async def book(record, claim):
            await query("BEGIN")
            await claim(query)
            until = still_clock.now() + (0 if record["body"] == '""' else 0.8)
            while still_clock.now() < until:
                with suppress(asyncio.CancelledError):
                    await still_clock.sleep_async(0.02)
            with suppress(asyncio.CancelledError):
                await asyncio.shield(query(f"INSERT INTO effect VALUES ('{record['messageId']}'); COMMIT"))

        async def handler(record, claim):
            if record["body"] == '"fails"':
                await asyncio.sleep(0.3)
                raise ValueError("it has not used the connection")
            await (asyncio.shield(book(record, claim)) if record["body"] == '"shields"' else book(record, claim))

        for bodies, seconds, concurrency in (["ignores", ""], 2.4, 1), (["shields", ""], 2.4, 1), (["takes long", "fails"], 30, 2):
            # Only one task at a time can sleep on the still clock.
            with self.subTest(bodies), still_clock.standing_still() if concurrency == 1 else nullcontext():
                function = exactly_once("payments", query, concurrency=concurrency)(handler)
                outcome, _, is_stored = self.deliver(function, *bodies, seconds=seconds)[0]
                self.assertEqual((outcome, is_stored), ("processed", True))

    @still_clock.standing_still()
    def test_a_query_that_hangs_is_stopped_and_asked_again(self):
        connection, hangs, stops = psycopg.connect(self.database.url, autocommit=True), [], []
        self.addCleanup(connection.close)

        def query(sql):
            if hangs and hangs.pop():
                try:
                    still_clock.sleep(60)
                except Stopped:
                    stops.append(True)
                    raise
            return connection.execute(sql)

        @exactly_once("payments", query)
        def handler(record, claim):
            with connection.transaction():
                claim(connection)
                connection.execute("INSERT INTO effect VALUES (%s)", [record["messageId"]])
            hangs.append(True)

        self.assertEqual((self.deliver(handler, ""), stops), ([BOOKED], [True]))
