"""Each supported pool has all of its connections again after an outage, a stopped handler, or an alarm of the function's own."""

# ruff: noqa: B023 - each handler runs within its turn of the loop

import asyncio
import logging
import signal
import socket
import threading
import time
import unittest
from contextlib import AsyncExitStack, ExitStack, contextmanager, suppress
from functools import partial
from types import SimpleNamespace
from unittest import mock

import asyncpg
import psycopg2.pool
import psycopg_pool
from python.existing import Existing, create_inbox
from python.inbox_clients import Django
from sqlalchemy import create_engine
from sqlalchemy.ext.asyncio import create_async_engine
from support import record
from support.waiting import wait_until
from support.wire import Wire

import lambda_inbox  # isort: skip
from lambda_inbox import exactly_once  # isort: skip
from lambda_inbox._core.ground.errors import Outage  # isort: skip
from lambda_inbox._core.ground.loop import run_on_loop  # isort: skip

# Each pool has two connections. An invocation of this length gives its handler half a second.
SHORT = 1.5

OPEN_TRANSACTIONS = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND state = 'idle in transaction'"


class Alarm(Exception):
    pass


def borrow(pool):
    """A context manager for one more connection of the pool."""
    if not hasattr(pool, "minconn"):
        return next(getattr(pool, name) for name in ("connection", "acquire", "connect") if hasattr(pool, name))()
    stack = ExitStack()
    stack.callback(pool.putconn, pool.getconn())
    return stack


def close(pool):
    closing = next(getattr(pool, name) for name in ("closeall", "dispose", "close") if hasattr(pool, name))()
    if closing:
        run_on_loop(closing)


def function_of(inbox, pool_of, is_async):
    """A message's body says how many more connections its handler holds at once, and for how many seconds."""

    def blocking(message, tx):
        count, seconds = message.body
        with ExitStack() as stack:
            for _ in range(count):
                stack.enter_context(borrow(pool_of()))
            time.sleep(seconds)

    async def waiting(message, tx):
        count, seconds = message.body
        async with AsyncExitStack() as stack:
            for _ in range(count):
                await stack.enter_async_context(borrow(pool_of()))
            await asyncio.sleep(seconds)

    return inbox.handler(waiting if is_async else blocking)


class Pools(Existing):
    def setUp(self):
        self.enter(mock.patch.object(logging.getLogger("psycopg.pool"), "disabled", True))

    def enter(self, manager):
        stack = ExitStack()
        self.addCleanup(stack.close)
        return stack.enter_context(manager)

    def wire(self):
        wire = Wire(self.database.url)
        self.addCleanup(wire.stop)
        return wire

    def django_with_pool(self, wire, **settings):
        Django(self.database.url, 1)
        from django.db import connections

        port = wire.listener.getsockname()[1]
        own = {"HOST": "127.0.0.1", "PORT": port, "OPTIONS": {"pool": {"min_size": 2}}}
        alias = f"pool_{port}"
        connections.settings[alias] = connections.settings["default"] | own | settings
        self.addCleanup(connections[alias].close_pool)
        return connections[alias]

    def functions(self, is_relayed=False):
        """Yields the name, the function and the relay of each pool. Asynchronous pools need the inbox's event loop, so it creates them."""
        sizes = {"pool_size": 2, "max_overflow": 0}

        def engine(create, driver, url):
            return create(url.replace("postgresql:", f"postgresql+{driver}:"), **sizes)

        pools = {
            "psycopg": partial(psycopg_pool.ConnectionPool, min_size=2, open=True),
            "psycopg without idle connections": partial(psycopg_pool.NullConnectionPool, max_size=2, open=True),
            "psycopg2": partial(psycopg2.pool.ThreadedConnectionPool, 2, 2),
            "sqlalchemy on psycopg": partial(engine, create_engine, "psycopg"),
            "sqlalchemy on psycopg2": partial(engine, create_engine, "psycopg2"),
            "async psycopg": partial(psycopg_pool.AsyncConnectionPool, min_size=2, open=False),
            "async asyncpg": partial(asyncpg.create_pool, min_size=2, max_size=2),
            "async sqlalchemy": partial(engine, create_async_engine, "asyncpg"),
        }
        for name, create in pools.items():
            wire, made, is_async = self.wire(), [], name.startswith("async")

            def create_and_keep():
                # psycopg2 holds the GIL while it cancels a query, so it would wait forever for the relay's thread.
                made.append(create(wire.url if is_relayed else self.database.url))
                return made[-1]

            inbox = create_inbox("payments", create_and_keep if is_async else create_and_keep())
            yield name, function_of(inbox, lambda: made[-1], is_async), wire
            close(made[-1])
        connection = self.django_with_pool(wire := self.wire())
        yield "django", function_of(create_inbox("payments", connection), lambda: connection.pool, is_async=False), wire

    def is_processed(self, function, connections, held_for=0, seconds=SHORT):
        # An outage fails the whole invocation.
        with suppress(Outage):
            return self.send(function, record(f"[{connections}, {held_for}]"), seconds=seconds).outcomes == ["processed"]
        return False

    def assert_full(self, function):
        """A pool may need a moment to connect again."""
        wait_until(lambda: self.is_processed(function, 1, seconds=3), "a handler has both connections")

    def raise_at_alarm(self):
        def give_up(*_):
            raise Alarm

        self.addCleanup(signal.signal, signal.SIGALRM, signal.signal(signal.SIGALRM, give_up))
        self.addCleanup(signal.alarm, 0)

    def test_after_an_outage(self):
        nobody_listens = self.enter(socket.socket())
        nobody_listens.bind(("127.0.0.1", 0))
        for name, function, wire in self.functions(is_relayed=True):
            with self.subTest(name):
                self.assert_full(function)
                wire.lead_to(f"postgresql://127.0.0.1:{nobody_listens.getsockname()[1]}")
                wire.cut()
                self.assertFalse(self.is_processed(function, 0, seconds=1.2))
                wire.lead_to(self.database.url)
                self.assert_full(function)

    def test_connections_to_a_reader_that_are_still_opening_during_a_drain_cost_no_message(self):
        async def make_read_only(connection):
            await connection.execute("SET default_transaction_read_only = on")
            await connection.commit()

        async def configure(connection):
            """Each connection but the first is ready only when the inbox has closed the previous one, and waits for another."""
            opened.append(connection)
            if index := len(opened) - 1:
                if index <= pool.num_workers:
                    await make_read_only(connection)
                while not pool.closed and not (opened[index - 1].closed and pool.get_stats()["requests_waiting"]):
                    await asyncio.sleep(0.01)

        opened = []
        pool = psycopg_pool.AsyncConnectionPool(self.database.url, min_size=4, configure=configure, open=False)
        self.addCleanup(close, pool)
        function = function_of(create_inbox("payments", pool), lambda: pool, is_async=True)
        self.assertTrue(self.is_processed(function, 0, seconds=60))
        run_on_loop(make_read_only(opened[0]), None)
        # A first delivery would get twice as many tries.
        self.assertEqual(self.send(function, record("[0, 0]", receives=2), seconds=60).outcomes, ["processed"])

    def test_after_a_handler_is_stopped_while_it_holds_or_waits_for_a_connection(self):
        for name, function, _ in self.functions():
            with self.subTest(name):
                self.assert_full(function)
                for body in (1, 60), (2, 0):
                    self.assertFalse(self.is_processed(function, *body))
                    self.assert_full(function)

    def test_after_the_functions_own_alarm_has_raised(self):
        # A thread that ends slowly, as on a busy CPU, gives the alarm time to fire between two messages.
        usual_join = threading.Thread.join
        self.enter(mock.patch.object(threading.Thread, "join", lambda *arguments: (time.sleep(0.005), usual_join(*arguments))[1]))
        self.raise_at_alarm()
        for name, function, _ in self.functions():
            with self.subTest(name):
                self.assert_full(function)
                with self.assertRaises(Alarm):
                    signal.setitimer(signal.ITIMER_REAL, 0.2)
                    function({"Records": [record("[0, 0.4]"), record("[0, 0]")]}, None)
                    time.sleep(60)
                wait_until(lambda: not self.database.one(OPEN_TRANSACTIONS), "the end of all transactions")
                self.assert_full(function)

    def test_after_the_functions_own_alarm_has_raised_out_of_exactly_once(self):
        async def query(sql):
            pools[:] = pools or [await asyncpg.create_pool(self.database.url, min_size=1, max_size=1)]
            return await pools[0].fetchval(sql)

        @exactly_once("payments", query)
        async def handler(record, claim):
            started.append(record["body"])
            async with pools[0].acquire() as connection, connection.transaction():
                await claim(connection.fetchval)
                signal.setitimer(signal.ITIMER_REAL, 0.2)
                await asyncio.sleep(60)

        pools, started = [], []
        self.raise_at_alarm()
        self.assertRaises(Alarm, handler, {"Records": [record("a"), record("b")]}, None)
        wait_until(lambda: not self.database.one(OPEN_TRANSACTIONS), "the end of all transactions")
        self.assertEqual((pools[0].get_idle_size(), started), (1, ["a"]))

    @contextmanager
    def other_pool(self, **options):
        """A pool that the inbox does not know. Afterwards, it must be able to hand out its only connection."""
        with psycopg_pool.ConnectionPool((wire := self.wire()).url, min_size=1, open=False, **options) as pool:
            pool.wait()
            yield SimpleNamespace(pool=pool, wire=wire)
            with pool.connection() as connection:
                connection.execute("SELECT 1")

    def test_after_a_handler_is_stopped_in_a_pool_that_the_inbox_was_not_given(self):
        def wait_for_second(*_):
            with other.pool.connection(), other.pool.connection():
                pass

        connection = self.connecting()()
        connection.autocommit = True
        inbox = create_inbox("payments", self.connecting())
        outside = inbox.handler(lambda *_: inbox.outside(wait_for_second))
        for function in inbox.handler(wait_for_second), outside, exactly_once("payments", connection)(wait_for_second):
            with self.other_pool() as other:
                self.assert_failed(self.send(function, seconds=SHORT), "it was stopped")

    def test_after_a_handler_is_stopped_while_the_pool_queries_a_silent_connection(self):
        def during_check(*_):
            other.wire.silence()
            with other.pool.connection():
                time.sleep(60)

        def during_rollback(*_):
            connection = other.pool.getconn()
            connection.execute("SELECT 1")
            other.wire.silence()
            other.pool.putconn(connection)
            time.sleep(60)

        for handler in during_check, during_rollback:
            with self.subTest(handler.__name__), self.other_pool(check=psycopg_pool.ConnectionPool.check_connection) as other:
                self.assert_failed(self.handle(self.connecting(), handler, seconds=SHORT), "it was stopped")


class MockedPool(unittest.TestCase):
    def test_an_inbox_can_be_created_with_a_mocked_psycopg_pool(self):
        for name in "ConnectionPool", "AsyncConnectionPool":
            with self.subTest(name), mock.patch.object(psycopg_pool, name, autospec=True) as pool_class:
                lambda_inbox.create_inbox("orders", pool_class("postgresql://"))
