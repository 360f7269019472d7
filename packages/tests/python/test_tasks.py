"""With create_inbox, work that a handler leaves behind is never lost, and work that hangs is stopped."""

import asyncio
import contextvars
import gc
import logging
import os
import socket
import warnings
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, closing, suppress

import asyncpg
import psycopg
import sqlalchemy
from python import still_clock
from python.test_python import BOOKED, Case, Effect, create_inbox
from support.waiting import wait_until
from support.wire import Wire


class Threaded:
    """An adapter whose queries run on if their task is cancelled."""

    def __init__(self, url):
        self.url = url

    @asynccontextmanager
    async def transaction(self):
        with closing(psycopg.connect(self.url)) as connection:
            yield connection
            connection.commit()

    async def query(self, sql, tx):
        cursor = await asyncio.to_thread(tx.execute, sql)
        return cursor.fetchone() if cursor.description else None

    def discard(self, tx):
        with socket.socket(fileno=os.dup(tx.fileno())) as own:
            own.shutdown(socket.SHUT_RDWR)
        # The thread must have left the connection before it is closed.
        with tx.lock:
            pass


class Tasks(Case):
    def test_a_task_that_fails_or_does_not_end_fails_its_message(self):
        async def fails(_tx):
            raise ValueError("declined")

        async def later(step):
            await asyncio.sleep(60)
            step()

        @create_inbox("payments", self.async_engine()).handler
        async def function(message, tx):
            tx.add(Effect(id=message.id))
            task = asyncio.create_task(later(lambda: tx.expunge_all()) if message.body == "does not end" else fails(tx))
            if message.body == "fails early":
                await asyncio.wait([task])
            if message.body == "is dealt with":
                with suppress(ValueError):
                    await task

        late, early, endless, handled = self.deliver(function, "fails late", "fails early", "does not end", "is dealt with")
        self.assertEqual([late, early, handled], [("failed", "ValueError: declined", False)] * 2 + [BOOKED])
        self.assertEqual(endless[::2], ("failed", False))
        self.assertIn("await that task", endless[1])

    def test_the_background_task_of_a_library_fails_no_message_and_outlives_a_failure(self):
        tasks, logger = [], logging.getLogger("tasks")

        @create_inbox("payments", self.async_engine(), logger=logger).handler
        async def function(message, tx):
            tx.add(Effect(id=message.id))
            if message.body != "starts none":
                tasks.append(asyncio.create_task(asyncio.sleep(60)))
            if message.body == "fails":
                raise ValueError("declined")

        with self.assertLogs(logger, "WARNING") as logs:
            self.assertEqual(self.deliver(function, "fails", "starts one", "starts none")[1:], [BOOKED] * 2)
        self.assertEqual(["left a task running" in line for line in logs.output], [True])
        self.assertEqual([task.cancel() for task in tasks], [True, True])
        self.deliver(function, "starts none")

    def test_a_forgotten_task_whose_write_times_out_fails_its_message(self):
        async def credit(tx):
            await asyncio.sleep(60)
            tx.add(Effect(id="credit"))

        @create_inbox("payments", self.async_engine()).handler
        async def function(message, tx):
            tx.add(Effect(id=message.id))
            tasks.append(asyncio.create_task(asyncio.wait_for(credit(tx), 0.05)))

        tasks = []
        self.assertEqual(self.deliver(function, "")[0][::2], ("failed", False))

    def test_a_call_that_fails_after_its_sibling_was_handled_fails_no_message(self):
        async def call(seconds):
            await asyncio.sleep(seconds)
            raise ConnectionError("the optional service is down")

        @create_inbox("payments", self.async_engine()).handler
        async def function(message, tx):
            tx.add(Effect(id=message.id))
            with suppress(ConnectionError):
                await asyncio.gather(call(0), call(0.05))

        self.assertEqual(self.deliver(function, ""), [BOOKED])

    def test_the_garbage_of_one_message_fails_no_other(self):
        kept = []

        @create_inbox("payments", self.async_engine()).handler
        async def function(message, tx):
            tx.add(Effect(id=message.id))
            if message.body == "litters":
                kept.append([asyncio.sleep(0)])
                kept[0].append(kept[0])
            else:
                kept.clear()
                gc.collect()

        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            self.assertEqual(self.deliver(function, "litters", "collects"), [BOOKED] * 2)

    def test_a_forgotten_await_fails_only_its_own_message(self):
        async def credit(tx, id):
            tx.add(Effect(id=id))

        @create_inbox("payments", self.async_engine(), concurrency=2).handler
        async def function(message, tx):
            await asyncio.sleep(0.05)
            if message.body == "forgets":
                credit(tx, message.id)
            else:
                await credit(tx, message.id)
            await asyncio.sleep(0.05)

        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            (outcome, reason, _), other = self.deliver(function, "forgets", "awaits")
        self.assertEqual((outcome, other), ("failed", BOOKED))
        self.assertIn("credit has never run: write `await`", reason)


class Stops(Case):
    @still_clock.standing_still()
    def test_cleanup_that_blocks_is_stopped_too(self):
        waited_out = []

        @create_inbox("payments", self.connecting()).handler
        def function(message, tx):
            try:
                still_clock.sleep(message.body)
            finally:
                still_clock.sleep(message.body)
                waited_out.append(message.body)
            tx.execute("INSERT INTO effect VALUES (%s)", [message.id])

        self.assertEqual((self.deliver(function, 60, 0)[1], waited_out), (BOOKED, [0]))

    @still_clock.standing_still()
    def test_a_connection_that_has_died_without_a_sign_costs_no_message(self):
        def wait_out_the_silence():
            wait_until(lambda: wire.ignores is None)
            # For psycopg2, another thread sets a timer besides the alarm.
            wait_until(lambda: driver != "psycopg2" or still_clock.count_timers() > 1)
            # The package waits for 10 s.
            still_clock.advance(10.1)

        wire = Wire(self.database.url)
        self.addCleanup(wire.stop)
        for driver in "psycopg", "psycopg2":
            engine = sqlalchemy.create_engine(wire.url.replace("postgresql:", f"postgresql+{driver}:"), poolclass=sqlalchemy.NullPool)
            function = create_inbox("payments", engine).handler(lambda message, tx: tx.add(Effect(id=message.id)))
            wire.ignores = b"look_up"
            with ThreadPoolExecutor() as threads:
                threads.submit(wait_out_the_silence)
                self.assertEqual(self.deliver(function, ""), [BOOKED], driver)

    @still_clock.standing_still()
    def test_the_query_of_an_adapter_keeps_no_lock_from_the_next_message(self):
        adapter = Threaded(self.database.url)

        @create_inbox("payments", adapter).handler
        async def function(message, tx):
            await adapter.query(f"SELECT pg_advisory_xact_lock(2); INSERT INTO effect VALUES ('{message.id}')", tx)
            if message.body == "hangs":
                await adapter.query("SET statement_timeout = '10s'", tx)
                with still_clock.blocked_in_pg_sleep(self.database.url):
                    await adapter.query("SELECT pg_sleep(60)", tx)

        self.assertEqual(self.deliver(function, "hangs", "")[1], BOOKED)

    def test_the_setup_of_a_pool_runs_in_the_context_of_each_handler(self):
        current, seen = contextvars.ContextVar("current", default=None), []

        async def setup(_connection):
            current.set("set up")

        @create_inbox("payments", lambda: asyncpg.create_pool(self.database.url, min_size=0, max_size=1, setup=setup)).handler
        async def function(message, tx):
            seen.append(current.get())
            await tx.execute("INSERT INTO effect VALUES ($1)", message.id)

        self.assertEqual(self.deliver(function, "", "") + self.deliver(function, ""), [BOOKED] * 3)
        self.assertEqual(seen, ["set up"] * 3)
