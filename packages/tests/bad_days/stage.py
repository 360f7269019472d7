"""What all bad days share: a primary with its standby, and for each client a function that reaches its database through a wire."""

import functools
import signal
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

from bad_days.gaps import GAPS, UNREACHABLE
from support import Database, emulator, is_chosen
from support.clients import REPEATED_CLIENTS
from support.cluster import Cluster
from support.create_inbox import CLIENTS_AT_ONCE, Function, SideBySide, ids, message, with_tables
from support.waiting import wait_until
from support.wire import Wire

# The exit code of a consumer whose still clock has reached the function's timeout.
TIMED_OUT = 124
ENDED = {"error": "the process has ended"}


class OnLambda(Function):
    """A function whose process is replaced if it ends."""

    def __init__(self, language, client, database):
        super().__init__(language, client, database, {"AWS_LAMBDA_FUNCTION_NAME": "payments"})
        self.name, self.wire = f"{language} {client}", Wire(database.url)
        self.setup, self.is_cold = {}, True

    def begin(self, day):
        """Each test has a new inbox and a new pool. Its clock stands still, and the server's real timeouts are a minute away."""
        # Nobody listens for the errors of the pool that exactlyOnce has used.
        if self.consumer.process.poll() is not None or self.setup.get("form") == "exactlyOnce":
            self.restart()
        self.wire.lead_to(self.database.url)
        self.wire.cut()
        self.setup = {"url": self.wire.url, "copy": day, "still_clock": True, "seconds": 60}
        self.forget()
        self.sql("DELETE FROM seat; DELETE FROM lambda_inbox.outbox; DELETE FROM lambda_inbox.inbox_parked")
        self.sql("UPDATE account SET balance = 0; SELECT setval('runs', 1, false)")

    def restart(self):
        printed = [*self.printed, *self.consumer.logged()[self.log_begins :].splitlines(keepends=True)]
        with suppress(BrokenPipeError):
            self.consumer.process.stdin.close()
        self.consumer.process.stdin = None
        self.stop()
        super().__init__(self.language, self.client, self.database, {"AWS_LAMBDA_FUNCTION_NAME": "payments"})
        self.printed, self.is_cold = printed, True

    @property
    def may_end(self):
        return self.name in UNREACHABLE or self.setup.get("form") == "exactlyOnce"

    def invoke(self, event, stalled_requests=None, **setup):
        """The only requests that time out are `stalled_requests`, which by default are those that the wire swallows."""
        if self.is_cold:
            # As on Lambda, the start does not count against the invocation's time.
            self.is_cold = False
            super().invoke(None, **self.setup | setup | {"seconds": 120})
        try:
            with self.timing_out(stalled_requests or self.wire.stalled_links.copy):
                return super().invoke(event, **self.setup | setup)
        except (AssertionError, BrokenPipeError):
            if not self.may_end or self.consumer.process.wait() in (-signal.SIGKILL, TIMED_OUT):
                raise
            self.restart()
            return ENDED

    def acknowledged(self, records, **setup):
        """Delivers the records, and returns the ids that leave the queue."""
        answer = self.invoke({"Records": records}, **setup)
        return [] if "error" in answer else [id for id in ids(*records) if {"itemIdentifier": id} not in answer["batchItemFailures"]]

    def warm_up(self, **setup):
        """Sets the function up for the rest of the test, and processes a message that leaves no trace."""
        self.setup |= setup
        assert self.deliver(message()) == [], self.logged()
        self.forget()

    def fill_pool(self):
        def is_full():
            assert (answer := self.invoke({"chore": "fill the pool"})) == {}, answer
            return len(self.wire.open_links()) >= self.setup["pool"]

        wait_until(is_full, "the pool is full")

    def has_looked_up(self):
        """Whether any round trip since `wire.trips.clear()` has looked keys up."""
        return any(b"look_up" in trip for trip in self.wire.trips)

    def metric(self, name):
        return sum(line.get(f"lambda_inbox.inbox.{name}", 0) for line in self.lines("_aws"))

    def column(self, sql):
        return [value for (value,) in self.sql(sql)]


class Stage(unittest.TestCase):
    assert_booked, assert_back = SideBySide.assert_booked, SideBySide.assert_back

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster()
        cls.addClassCleanup(cls.cluster.close)
        with ThreadPoolExecutor(3) as threads:
            sqs = threads.submit(emulator.client, "sqs")
            cls.cluster.start()
            sqs.result()
            cls.functions = list(threads.map(cls.deploy, [client for client in REPEATED_CLIENTS if is_chosen(*client)]))
        cls.cluster.catch_up()

    @classmethod
    def deploy(cls, client):
        database = with_tables(Database(server_url=cls.cluster.primary_url))
        cls.addClassCleanup(database.connection.close)
        database.connection.execute(Path(__file__).with_name("tables.sql").read_text())
        function = OnLambda(*client, database)
        cls.addClassCleanup(function.wire.stop)
        cls.addClassCleanup(function.stop)
        return function

    def choose(self, row, only=lambda function: True):
        self.chosen = [it for it in self.functions if it.name not in GAPS[row] and only(it)]
        if not self.chosen:
            self.skipTest("it applies to none of these clients")
        self.together(lambda function: function.begin(self.id()))

    def together(self, step):
        """Runs a step for all chosen functions, CLIENTS_AT_ONCE at a time. One that fails takes no further step."""
        with ThreadPoolExecutor(CLIENTS_AT_ONCE) as threads:
            runs = [(function, threads.submit(step, function)) for function in self.chosen]
        self.chosen = [function for function, run in runs if not run.exception()]
        for function, run in runs:
            with self.subTest(function.name):
                run.result()

    def assert_outage(self, function, event):
        """The invocation fails, counts one outage, and blames no message. Returns its error and its log."""
        function.forget()
        answer = function.invoke(event)
        told = f"{answer}\n{function.logged()}"
        self.assertIn("error", answer, told)
        self.assertEqual((function.metric("outages"), function.metric("failed")), (1, 0), told)
        self.assertEqual(function.column("SELECT message_id FROM lambda_inbox.inbox_parked WHERE failures > 0"), [])
        self.assert_booked(function)
        return told

    def assert_recovers(self, function, records):
        """This invocation processes the records. If it may end its process and does so, the next process does."""
        answer = function.invoke({"Records": records})
        if answer is ENDED:
            answer = function.invoke({"Records": records})
        self.assertEqual(answer, {"batchItemFailures": []}, function.logged())
        self.assert_booked(function, *records)


def row(name, only=lambda function: True):
    """Runs a test for each client that has this row of gaps.py."""

    def decorate(test):
        @functools.wraps(test)
        def run(self):
            self.choose(name, only)
            self.together(functools.partial(test, self))

        return run

    return decorate


def is_plain(function):
    """One client in each language, for what is the same with all. Only these have a consumer with exactlyOnce."""
    return function.client in ("pg", "psycopg")


def is_held(function):
    """Whether the inbox holds the client's connections, and so can replace them."""
    return function.name not in UNREACHABLE


def has_pool(function):
    return function.name not in ("python django", "python own") and not function.client.endswith("by a function")


def batch(size, does=None, **fields):
    return [message(does, **fields) for _ in range(size)]
