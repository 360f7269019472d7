"""What release 0.1.5 added to the packages. If a test fails, fix the product: see released/README.md."""

import json
import os
import pathlib
import sys
import unittest
import uuid
from urllib.parse import urlsplit

import psycopg

HERE = pathlib.Path(__file__).resolve().parent
# The helpers of an earlier release never change either.
sys.path.append(str(HERE.parents[1] / "0.3/packages"))

from premises import QUEUE, SERVER, TSC, VARIABLES, Functions, WithDatabase, new_folder, on_server, record, run

TABLES = "CREATE TABLE booking (what text, place serial); CREATE TABLE shelf (number int UNIQUE DEFERRABLE INITIALLY DEFERRED)"
DAY = 24 * 60 * 60


def probe(number):
    probe_id = f"1767600000000-{number:032x}"
    attributes = {"inbox-probe": {"dataType": "String", "stringValue": probe_id}}
    return record(f"probe-{number}", None) | {"body": f"lambda-inbox probe {probe_id}", "messageAttributes": attributes}


class Package:
    """The tests for both packages. Those of one package share a database and a process."""

    maxDiff = None

    @classmethod
    def setUpClass(cls):
        name = f"released_{uuid.uuid4().hex}"
        on_server(f"CREATE DATABASE {name}")
        cls.addClassCleanup(on_server, f"DROP DATABASE {name} WITH (FORCE)")
        url = urlsplit(SERVER)._replace(scheme="postgresql", path=f"/{name}", query="").geturl()
        cls.database = psycopg.connect(url, autocommit=True)
        cls.addClassCleanup(cls.database.close)
        cls.database.execute(TABLES)
        cls.module = cls.build()
        cls.bakery = Functions(cls.module, VARIABLES | {"DATABASE_URL": url, "AWS_LAMBDA_FUNCTION_NAME": "bakery"})
        cls.addClassCleanup(cls.bakery.stop)
        cls.bakery.invoke("migrate", {})

    def setUp(self):
        self.database.execute("DELETE FROM booking; DELETE FROM lambda_inbox.inbox")

    def take_bookings(self):
        rows = self.database.execute("WITH taken AS (DELETE FROM booking RETURNING *) SELECT what FROM taken ORDER BY place")
        return [what for (what,) in rows]

    def deliver_twice_with_a_failure(self, function):
        """The message that succeeds has the function's name as its id."""
        for _ in range(2):
            self.bakery.deliver(function, record("fails", "fails"), record(function, "bread"), retried=("fails",))

    def test_an_after_commit_hook_writes_once_and_only_after_a_commit(self):
        for function in self.hooks:
            with self.subTest(function):
                self.deliver_twice_with_a_failure(function)
                self.assertEqual(self.take_bookings(), ["handler", "hook"])

    def test_joined_code_can_catch_a_deferred_constraint_at_its_own_commit(self):
        self.deliver_twice_with_a_failure("joined_deferred")
        self.assertEqual(self.take_bookings(), ["violation"])
        self.assertEqual(self.database.execute("TABLE shelf").fetchall(), [])

    def test_the_answer_to_a_look_up_counts_the_records_and_the_response_lists_each_new_probe(self):
        """inboxctl 0.1.5 must still be able to verify a function of a later release."""
        for probes in [], [probe(1), probe(2), probe(3)]:
            response = self.bakery.invoke("plain", {"lambdaInbox": "look-up", "Records": probes})
            self.assertEqual(response["lambdaInbox"]["records"], len(probes))
            self.assertCountEqual([item["itemIdentifier"] for item in response["batchItemFailures"]], [new["messageId"] for new in probes])
        self.assertEqual(self.take_bookings(), [])

    def test_the_answer_to_a_probe_has_the_warnings_of_the_database(self):
        def answer_to(new):
            return self.bakery.invoke("plain", {"lambdaInbox": "probe", "Records": [new]})["lambdaInbox"]

        answer = answer_to(probe(1))
        self.assertEqual((answer["outcome"], answer["records"]), ("ignored", 1))
        self.assertIsNone(answer["warnings"].get("shared_names"))
        # Another function reads another queue under the same consumer name.
        self.database.execute("SELECT lambda_inbox.note_reader('payments', 'other', %s)", [f"{QUEUE}-copies"])
        self.assertIsInstance(answer_to(probe(2))["warnings"]["shared_names"], str)

    def test_a_dry_run_of_the_prune_reports_its_retention(self):
        self.assertEqual(self.bakery.invoke("prune", {"dry_run": True})["retention_seconds"], 28 * DAY)


class Node(Package, unittest.TestCase):
    hooks = "sequelize_hook", "typeorm_hook"

    @staticmethod
    def build():
        folder = new_folder(HERE / "test_data/bakery.cts")
        run(folder, *TSC, "bakery.cts")
        return folder / "bakery.cjs"

    def test_kysely_with_its_pool_commits_once(self):
        self.deliver_twice_with_a_failure("kysely_with_pool")
        self.assertEqual(self.take_bookings(), ["kysely_with_pool"])

    def test_a_joined_prisma_client_commits_once_and_only_with_its_message(self):
        self.deliver_twice_with_a_failure("joined_prisma")
        self.assertEqual(self.take_bookings(), ["committed", "plain"])

    def test_one_query_may_have_two_savepoints(self):
        self.deliver_twice_with_a_failure("plain")
        self.assertEqual(self.take_bookings(), ["plain"])


class Python(Package, unittest.TestCase):
    hooks = "sqlalchemy_hook", "django_hook"

    @staticmethod
    def build():
        return new_folder(HERE / "test_data/bakery.py") / "bakery.py"

    def test_a_kept_cursor_writes_in_the_transaction_of_the_current_message(self):
        self.bakery.deliver("kept_cursor", record("first", "bread"), record("second", "bread"))
        self.bakery.deliver("kept_cursor", record("third", "bread"))
        self.bakery.deliver("kept_cursor", record("fails", "fails"), retried=("fails",))
        self.assertEqual(self.take_bookings(), ["first", "second", "third"])

    def test_a_connection_is_set_up_once_because_its_transactions_compare_equal(self):
        for function in "with_set", "with_weak_set":
            with self.subTest(function):
                ids = [f"{function}-{number}" for number in range(3)]
                self.bakery.deliver(function, record(ids[0], "bread"), record(ids[1], "bread"))
                self.bakery.deliver(function, record(ids[2], "bread"))
                self.assertEqual(self.take_bookings(), ["setup", *ids])

    def test_mypy_accepts_the_program(self):
        # Django has no types.
        options = ["--strict", "--cache-dir", os.devnull, "--follow-imports=silent", "--disable-error-code=import-untyped"]
        run(self.module.parent, sys.executable, "-m", "mypy", *options, "bakery.py")


class Construct(WithDatabase):
    def test_the_migrate_function_runs_sql_from_its_event_only_with_the_prop(self):
        folder = new_folder(HERE / "test_data/bakery_stack.cts")
        # The package may be a link, and its types must find those of CDK.
        run(folder, *TSC, "--preserveSymlinks", "bakery_stack.cts")
        run(folder, "node", "bakery_stack.cjs", CDK_VALIDATION="false")
        functions = json.loads((folder / "functions.json").read_bytes())
        self.database.execute(TABLES)

        def migrate(name, event):
            module, _, export = functions[name]["handler"].rpartition(".")
            return self.start(folder / "out" / functions[name]["asset"] / module).invoke(export, event)

        self.assertIn("after", migrate("default", {}))
        with self.assertRaisesRegex(AssertionError, "has failed"):
            migrate("default", {"sql": "INSERT INTO booking VALUES ('default')"})
        migrate("enabled", {"sql": "INSERT INTO booking VALUES ('enabled')"})
        self.assertEqual(self.column("SELECT what FROM booking"), ["enabled"])
