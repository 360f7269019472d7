"""What the tests of createInbox share: a function with its database, and a way to run one test on several functions at once."""

import functools
import json
import os
import threading
import unittest
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from support import Consumer, Database, emulator, is_chosen, record

# How many clients run a test at the same time. More would only compete for the CPU, and make real timeouts easier to miss.
CLIENTS_AT_ONCE = 4

TABLES = """
CREATE TABLE effect (id text);
CREATE TABLE deferred (id int UNIQUE DEFERRABLE INITIALLY DEFERRED);
-- Returns when two sessions have called it.
CREATE SEQUENCE arrivals;
CREATE FUNCTION meet() RETURNS void LANGUAGE plpgsql AS $$
BEGIN
    PERFORM nextval('arrivals');
    WHILE (SELECT last_value % 2 = 1 FROM arrivals) LOOP PERFORM pg_sleep(0.01); END LOOP;
END $$
"""


def message(does=None, group=None, **fields):
    return record(json.dumps(fields | ({"does": does} if does else {})), group)


def ids(*records):
    return [it["messageId"] for it in records]


def with_tables(database):
    database.connection.execute(TABLES)
    return database


class Function:
    """A process of inbox.js or inbox.py. It keeps one Lambda handler for each setup that it is given."""

    def __init__(self, language, client, database, variables=None):
        self.language, self.client, self.database = language, client, database
        # An empty variable is as none, and so causes no warning.
        variables = (
            {name: "" for name in os.environ if name.startswith("LAMBDA_INBOX_")} | emulator.variables(emulator.URL) | (variables or {})
        )
        self.consumer = Consumer(language, client, database.url, program="inbox", variables=variables)
        self.printed, self.log_begins = [], 0

    def invoke(self, event, seconds=30, options=None, still_clock=False, idle=0, **setup):
        """Returns the response, or the error as {"error": text}. Without an event it only creates the handler.

        Consumer.invoke explains `still_clock` and `idle`."""
        usual = {"client": self.client, "url": self.database.url, "pool": 3, "consumer": "payments", "form": "createInbox"}
        process = self.consumer.process
        if process.poll() is not None:
            raise AssertionError(f"the process has ended: {self.consumer.logged()[-1500:]}")
        # Lambda would do it earlier.
        timeout = threading.Timer(seconds + (60 if still_clock else 20), process.kill)
        timeout.start()
        try:
            clock = {"seconds": seconds, "still_clock": still_clock, "idle": idle}
            print(json.dumps({"setup": usual | setup | {"options": options or {}}, "event": event} | clock), file=process.stdin)
            process.stdin.flush()
            for line in process.stdout:
                if line.startswith('{"answer"'):
                    return json.loads(line)["answer"]
                self.printed.append(line)
        finally:
            timeout.cancel()
        raise AssertionError(f"the process has ended, or was killed after its time: {self.logged()}")

    @contextmanager
    def timing_out(self, stalled_requests):
        """Wraps an invocation on the still clock, and lets one wait for the database time out for each request that stalls.

        `stalled_requests` returns a set that identifies the requests which will get no answer. No other request can time out."""
        has_responded = threading.Event()

        def watch(known):
            while not has_responded.wait(0.02):
                if new := stalled_requests() - known:
                    known |= new
                    self.consumer.time_out_query()

        with ThreadPoolExecutor(1) as thread:
            watching = thread.submit(watch, stalled_requests())
            try:
                yield
            finally:
                has_responded.set()
                watching.result()

    def deliver(self, *records, **setup):
        """Returns the ids that go back to the queue."""
        answer = self.invoke({"Records": records}, **setup)
        if "error" in answer:
            raise AssertionError(f"{answer['error']}\n{self.logged()}")
        return [failure["itemIdentifier"] for failure in answer["batchItemFailures"]]

    def logged(self):
        return "".join(self.printed) + self.consumer.logged()[self.log_begins :]

    def lines(self, name):
        """The JSON lines that have this field."""
        return [line for line in (json.loads(text) for text in self.printed if text.startswith("{")) if name in line]

    def warnings(self):
        return [line["fields"] for line in self.lines("fields") if line["level"] == "WARN"]

    def report(self, about):
        """The fields of the last line of the log about this record."""
        found = [line["fields"] for line in self.lines("fields") if line["fields"].get("message_id") == about["messageId"]]
        return next((fields for fields in reversed(found) if "outcome" in fields), {"outcome": None, "reason": ""})

    def sql(self, text, *values):
        return self.database.connection.execute(text, values or None)

    def forget(self):
        self.printed, self.log_begins = [], len(self.consumer.logged())
        self.sql("DELETE FROM effect; DELETE FROM lambda_inbox.inbox; DELETE FROM lambda_inbox.inbox_failure")

    def end_sessions(self):
        others = "datname = current_database() AND pid <> pg_backend_pid() AND backend_type = 'client backend'"
        self.sql(f"SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE {others}")

    def stop(self):
        self.consumer.stop()


class SideBySide(unittest.TestCase):
    """Each client has a process and a database, which all tests of the class share."""

    clients = (("node", "pg"), ("python", "psycopg"))

    @classmethod
    def setUpClass(cls):
        cls.clients = [it for it in cls.clients if is_chosen(*it)]
        cls.functions = []
        for language, client in cls.clients:
            database = with_tables(Database())
            cls.addClassCleanup(database.drop)
            cls.functions.append(Function(language, client, database))
        cls.addClassCleanup(lambda: [function.stop() for function in cls.functions])

    def start(self, like, database=None, **variables):
        """Another process with the same client."""
        function = Function(like.language, like.client, database or like.database, variables)
        self.addCleanup(function.stop)
        return function

    def new_database(self, **options):
        database = with_tables(Database(**options))
        self.addCleanup(database.drop)
        return database

    def assert_booked(self, function, *records, schema="lambda_inbox"):
        """These records have one effect each and a key, and nothing else has either."""
        effects = Counter(id for (id,) in function.sql("SELECT id FROM effect"))
        keys = Counter(id for (id,) in function.sql(f"SELECT coalesce(transport_message_id, message_id) FROM {schema}.inbox"))
        self.assertEqual((effects, keys), (Counter(ids(*records)),) * 2, function.logged())

    def assert_back(self, function, records, back, **setup):
        self.assertCountEqual(function.deliver(*records, **setup), ids(*back), function.logged())


def for_each(test=None, *, only=lambda function: True):
    """Runs a test for all functions of its class, CLIENTS_AT_ONCE at a time."""
    if test is None:
        return functools.partial(for_each, only=only)

    def run(self, position):
        function = self.functions[position]
        # A process that one test has lost must not fail all later tests.
        if function.consumer.process.poll() is not None:
            function.stop()
            function = self.functions[position] = type(function)(function.language, function.client, function.database)
        function.forget()
        test(self, function)

    @functools.wraps(test)
    def run_all(self):
        chosen = [position for position, function in enumerate(self.functions) if only(function)]
        if not chosen:
            self.skipTest("it applies to none of these clients")
        with ThreadPoolExecutor(CLIENTS_AT_ONCE) as threads:
            runs = [(self.clients[position], threads.submit(run, self, position)) for position in chosen]
        for client, result in runs:
            with self.subTest(client):
                result.result()

    return run_all
