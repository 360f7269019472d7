"""Two functions under one consumer name, each in a process of its own."""

import re
import unittest

import psycopg
from postgres.test_exactly_once_clients import NODE, PYTHON
from support import ROOT, Consumer, Database, PgBouncer, record
from support.create_inbox import Function, message, with_tables

PACKAGES = [("node", "pg"), ("python", "psycopg")]
WARNING = "share the consumer name payments: first reads first-queue; second reads second-queue."
METRIC = "lambda_inbox.inbox.shared_names"
FORGET = "DELETE FROM lambda_inbox.inbox_reader WHERE function_name = 'second'"


class SharedName(unittest.TestCase):
    def setUp(self):
        self.database = Database()
        self.addCleanup(self.database.drop)
        self.sql = self.database.connection.execute
        self.assertNotIn("share", self.run_function("first", "node", "pg"))

    def run_function(self, name, language, client, url=None, event="e-1"):
        """Delivers an event in two batches, and returns the log."""
        consumer = Consumer(language, client, url or self.database.url, {"attribute": "id"}, name)
        try:
            message = record(attributes={"id": event}) | {"eventSourceARN": f"{name}-queue"}
            for _ in range(2):
                self.assertEqual(consumer.deliver([message]), [], consumer.logged())
            return consumer.logged()
        finally:
            consumer.stop()

    def test_the_second_function_is_noted_and_warns_once_with_each_client(self):
        for language, clients in ("node", NODE), ("python", PYTHON):
            for client in clients:
                with self.subTest(language=language, client=client):
                    self.assertEqual(self.run_function("second", language, client).count(WARNING), 1)
                    self.assertEqual(self.sql(FORGET).rowcount, 1)

    def test_each_warning_is_counted_for_the_alarm(self):
        with_tables(self.database)
        for package in PACKAGES:
            for name, expected in ("first", []), ("second", [1]):
                function = Function(*package, self.database, {"AWS_LAMBDA_FUNCTION_NAME": name})
                self.addCleanup(function.stop)
                for _ in range(2):
                    self.assertEqual(function.deliver(message() | {"eventSourceARN": f"{name}-queue"}), [])
                self.assertEqual([line[METRIC] for line in function.lines(METRIC)], expected, package)
            self.sql(FORGET)

    def test_it_warns_behind_a_pooler(self):
        pooler = PgBouncer(self.database)
        self.addCleanup(pooler.stop)
        for package in PACKAGES:
            self.assertIn(WARNING, self.run_function("second", *package, pooler.url))
            self.assertEqual(self.sql(FORGET).rowcount, 1)

    def test_messages_are_booked_if_the_name_cannot_be_checked(self):
        with psycopg.connect(self.database.url, autocommit=True) as other:
            for fault in "BEGIN; LOCK lambda_inbox.inbox_reader", "ROLLBACK; DROP FUNCTION lambda_inbox.note_reader":
                other.execute(fault)
                for language, client in *PACKAGES, ("python", "careless"):
                    self.assertEqual(self.run_function("second", language, client, event=fault + client), "")
        self.assertEqual(self.database.one("SELECT balance FROM account"), 7)

    def test_the_guides_statement_copies_the_keys_to_a_new_name(self):
        guide = (ROOT / "docs/guide/operating.md").read_text(encoding="utf-8")
        self.sql(re.search(r"(?s)### Two functions under one name.*?```sql(.*?)```", guide)[1])
        self.assertTrue(self.database.one("SELECT lambda_inbox.has_committed('receipts', 'e-1', 'id')"))
