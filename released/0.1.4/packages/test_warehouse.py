"""What release 0.1.4 added to the packages. If a test fails, fix the product: see released/README.md."""

import base64
import os
import pathlib
import sys
import time
import unittest
import uuid
from urllib.parse import urlsplit

import psycopg

HERE = pathlib.Path(__file__).resolve().parent
# The helpers of the previous release never change either.
sys.path.append(str(HERE.parents[1] / "0.3/packages"))

from premises import SERVER, TSC, VARIABLES, Functions, command_of, new_folder, on_server, record, run

PRODUCER_SPAN = "b7ad6b7169203331"
PROBE = "1767600000000-0123456789abcdef0123456789abcdef"


def with_attribute(message, name, value):
    return message | {"messageAttributes": {name: {"dataType": "String", "stringValue": value}}}


def kafka(topic, body):
    entry = {"topic": topic, "partition": 0, "offset": 1, "timestamp": round(1000 * time.time()), "headers": []}
    return {"eventSource": "SelfManagedKafka", "records": {f"{topic}-0": [entry | {"value": base64.b64encode(body.encode()).decode()}]}}


class Package:
    """The tests for both packages. Those of one package share a database and a process."""

    maxDiff = None

    @classmethod
    def setUpClass(cls):
        name = f"released_{uuid.uuid4().hex}"
        on_server(f"CREATE DATABASE {name}")
        cls.addClassCleanup(on_server, f"DROP DATABASE {name} WITH (FORCE)")
        cls.url = urlsplit(SERVER)._replace(scheme="postgresql", path=f"/{name}", query="").geturl()
        cls.database = psycopg.connect(cls.url, autocommit=True)
        cls.addClassCleanup(cls.database.close)
        cls.module = cls.build()
        cls.warehouse = cls.start()
        cls.addClassCleanup(cls.warehouse.stop)
        cls.warehouse.invoke("migrate", {})

    @classmethod
    def start(cls, **variables):
        return Functions(cls.module, VARIABLES | {"DATABASE_URL": cls.url, "LAMBDA_INBOX_SEND_OUTBOX": "off"} | variables)

    def setUp(self):
        self.database.execute("DELETE FROM booking; DELETE FROM lambda_inbox.inbox; DELETE FROM lambda_inbox.outbox")

    def column(self, sql):
        return [row[0] for row in self.database.execute(sql)]

    def take_bookings(self):
        return self.column("WITH taken AS (DELETE FROM booking RETURNING *) SELECT what FROM taken ORDER BY place")

    def deliver_twice_with_a_failure(self, function):
        """The message that succeeds has the function's name as its id."""
        for _ in range(2):
            self.warehouse.deliver(function, record("fails", "fails"), record(function, "tea"), retried=("fails",))

    def test_joined_code_commits_once_and_only_with_its_message(self):
        for function in self.joined:
            with self.subTest(function):
                self.deliver_twice_with_a_failure(function)
                self.assertEqual(self.take_bookings(), ["committed", "plain"])

    def test_joined_code_publishes_through_its_own_client(self):
        self.deliver_twice_with_a_failure("joined_publish")
        self.assertEqual(self.column("SELECT body FROM lambda_inbox.outbox"), ["joined_publish"])

    def test_a_new_client_commits_once(self):
        self.deliver_twice_with_a_failure("new_client")
        self.assertEqual(self.take_bookings(), ["new_client"])

    def test_a_write_outside_survives_a_rollback_and_repeats_with_each_run(self):
        for function in "joined_outside", "strict_outside":
            with self.subTest(function):
                self.deliver_twice_with_a_failure(function)
                self.assertEqual(sorted(self.take_bookings()), ["attempt"] * 3 + ["result"])

    def test_a_mistake_fails_its_message_only_with_strict(self):
        mistakes = "stray write", "returned failure"
        messages = [record(body, body) for body in (*mistakes, "read")]
        self.warehouse.deliver("strict", *messages, retried=mistakes)
        self.assertEqual(self.take_bookings(), ["read"])
        self.warehouse.deliver("lenient", *messages)
        self.assertEqual(sorted(self.take_bookings()), ["returned failure", "stray", "stray write"])

    def test_a_message_runs_at_the_isolation_level_of_its_inbox(self):
        for function in "serializable", "repeatable_read", "read_committed":
            self.warehouse.deliver(function, record(function, "tea"))
        self.assertEqual(self.take_bookings(), ["serializable", "repeatable read", "read committed"])

    def test_a_tracer_gets_linked_spans_and_the_outbox_passes_the_trace_on(self):
        self.warehouse.invoke("take_spans", {})
        good = with_attribute(record("good", "tea"), "traceparent", f"00-0af7651916cd43dd8448eb211c80319c-{PRODUCER_SPAN}-01")
        self.warehouse.deliver("traced", good, record("bad", "poison"), retried=("bad",))
        spans = self.warehouse.invoke("take_spans", {})

        def span_with(attributes):
            [found] = [span for span in spans if attributes.items() <= span["attributes"].items()]
            self.assertEqual(found["name"], "process payments")
            return found

        source = {"messaging.system": "aws_sqs", "messaging.destination.name": "payments", "messaging.consumer.group.name": "payments"}
        batch = span_with(source | {"messaging.batch.message_count": 2})
        message = span_with(source | {"messaging.message.id": "good", "lambda_inbox.outcome": "processed"})
        span_with({"messaging.message.id": "bad", "lambda_inbox.outcome": "poison", "error.type": "poison"})
        self.assertIn("lambda_inbox.key", message["attributes"])
        self.assertEqual(message["parent"], batch["id"])
        self.assertEqual(message["links"], [PRODUCER_SPAN])
        self.assertEqual([span["parent"] for span in spans if span["name"] == "work"], [message["id"]])
        [traceparent] = self.column("SELECT attributes ->> 'traceparent' FROM lambda_inbox.outbox")
        self.assertEqual(traceparent.split("-")[1:3], [message["trace"], message["id"]])

    def test_a_function_answers_the_questions_of_verify_and_runs_no_handler(self):
        """inboxctl 0.1.4 must still be able to verify a function of a later release."""
        answer = self.warehouse.invoke("traced", {"lambdaInbox": "look-up", "Records": []})["lambdaInbox"]
        self.assertEqual((answer["consumer"], answer["engine"]), ("payments", "postgres"))
        probe = with_attribute(record("m-1", None), "inbox-probe", PROBE) | {"body": f"lambda-inbox probe {PROBE}"}
        for question, outcome, retried in [
            ("look-up", "not_started", ["m-1"]),
            ("probe", "ignored", []),
            ("look-up", "duplicate", []),
            ("probe", "duplicate", []),
        ]:
            response = self.warehouse.invoke("traced", {"lambdaInbox": question, "Records": [probe]})
            self.assertEqual(response["lambdaInbox"]["outcome"], outcome)
            self.assertEqual([item["itemIdentifier"] for item in response["batchItemFailures"]], retried)
        self.assertEqual(self.take_bookings(), [])
        self.assertEqual(self.warehouse.invoke("prune", {"dry_run": True})["consumers_with_keys"], ["payments"])

    def test_the_event_for_parked_records_runs_only_those_of_its_source(self):
        for topic in "orders", "refunds":
            self.warehouse.invoke("traced", kafka(topic, f"poison of {topic}"))
        self.database.execute("UPDATE lambda_inbox.inbox_parked SET status = 'due'")
        fixed = self.start(IS_FIXED="yes")
        self.addCleanup(fixed.stop)
        for topic in "refunds", "orders":
            fixed.invoke("traced", {"lambdaInbox": "parked", "source": f"kafka:{topic}"})
            self.assertEqual(self.take_bookings(), [f"poison of {topic}"])

    def test_the_migration_can_refuse_sql_in_its_event(self):
        # An error ends the process, so this test has its own.
        function = self.start()
        self.addCleanup(function.stop)
        self.assertIn("after", function.invoke("migrate", {}))
        with self.assertRaisesRegex(AssertionError, "migrate has failed"):
            function.invoke("migrate", {"sql": "INSERT INTO booking VALUES ('from the event')"})
        self.assertEqual(self.take_bookings(), [])

    def test_the_command_prints_its_version(self):
        self.assertRegex(run(self.module.parent, *command_of(self.language), "--version"), r"^lambda-inbox \d+\.\d+\.\d+")


class Node(Package, unittest.TestCase):
    language = "typescript"
    joined = "joined_pool", "joined_knex", "joined_pg_promise"

    @staticmethod
    def build():
        folder = new_folder(HERE / "test_data/warehouse.cts")
        run(folder, *TSC, "warehouse.cts")
        return folder / "warehouse.cjs"


class Python(Package, unittest.TestCase):
    language = "python"
    joined = "joined_pool", "joined_sqlalchemy", "joined_connection"

    @staticmethod
    def build():
        return new_folder(HERE / "test_data/warehouse.py") / "warehouse.py"

    def test_mypy_accepts_the_program(self):
        # psycopg2 has no types.
        options = ["--strict", "--cache-dir", os.devnull, "--follow-imports=silent", "--disable-error-code=import-untyped"]
        run(self.module.parent, sys.executable, "-m", "mypy", *options, "warehouse.py")
