"""What release 0.1.8 added to the packages. If a test fails, fix the product: see released/README.md."""

import os
import pathlib
import sys
import unittest
import uuid
from datetime import timedelta

import psycopg

HERE = pathlib.Path(__file__).resolve().parent
# The helpers of an earlier release never change either.
sys.path.append(str(HERE.parents[1] / "0.3/packages"))

from premises import TSC, WithDatabase, command_of, new_folder, record, run


class Package:
    """The tests for both packages."""

    suffix = ""

    def setUp(self):
        super().setUp()
        self.database.execute("CREATE TABLE ticket (result text)")
        run(self.module.parent, *command_of(self.language), "migrate", DATABASE_URL=self.url)
        self.ferry = self.start(self.module)

    def deliver(self, ticket, requests, result, function="sell"):
        """Delivers a new message, and asserts its requests to the card service and its result. None means that the message fails."""
        name = str(uuid.uuid4())
        self.ferry.deliver(function + self.suffix, record(name, ticket), retried=(name,) if result is None else ())
        self.assertEqual(self.ferry.invoke("take_requests", {}), requests, self.ferry.log)
        self.assertEqual(self.column("DELETE FROM ticket RETURNING result"), [] if result is None else [result])

    def test_a_result_survives_a_rollback_and_is_replayed_for_the_same_name_and_id(self):
        self.deliver({"id": 1, "call": "ch_1", "fails": True}, ["call"], None)
        self.deliver({"id": "1", "call": "again", "check": "again"}, [], "ch_1")
        self.deliver({"id": 2, "call": "ch_2"}, ["call"], "ch_2")
        self.deliver({"id": 1, "name": "refund", "call": "re_1"}, ["call"], "re_1")
        # A call that returns nothing has an empty result.
        self.deliver({"id": 1, "call": "sent"}, ["call"], "", "notify")
        self.deliver({"id": 1, "call": "sent"}, [], "", "notify")

    def test_a_call_is_repeated_only_after_not_done(self):
        self.deliver({"id": 1, "call": "not done", "delay": 3600}, ["call"], None)
        self.deliver({"id": 1, "call": "lost"}, ["call"], None)
        self.deliver({"id": 1, "call": "again"}, [], None)
        self.deliver({"id": 1, "call": "again", "check": "lost"}, ["check"], None)
        self.deliver({"id": 1, "call": "again", "check": "ch_1"}, ["check"], "ch_1")
        self.deliver({"id": 1, "call": "again"}, [], "ch_1")

        self.deliver({"id": 2, "call": "lost"}, ["call"], None)
        self.deliver({"id": 2, "call": "ch_2", "check": "not done"}, ["check", "call"], "ch_2")

        may_be_running = {"id": 3, "call": "lost", "check": "not done", "delay": 3600}
        self.deliver(may_be_running, ["call"], None)
        self.deliver(may_be_running, [], None)

    def test_sql_lists_and_resolves_unknown_calls(self):
        for number, delay in (1, 0), (2, 0), (3, 3600):
            self.deliver({"id": number, "call": "lost", "delay": delay}, ["call"], None)
        self.deliver({"id": 4, "call": "lost"}, ["call"], None, "notify")
        calls = "FROM lambda_inbox.unknown_calls() WHERE consumer = 'ferry'"
        self.assertEqual(self.column(f"SELECT running_until - started_at {calls} AND name = 'mail'"), [timedelta(minutes=2)])

        done, not_done, running = self.column(f"SELECT attempt {calls} AND name = 'charge' ORDER BY id")
        self.database.execute(f"SELECT lambda_inbox.resolve_call('{done}', true, 'ch_1')")
        self.database.execute(f"SELECT lambda_inbox.resolve_call('{not_done}', false)")
        with self.assertRaises(psycopg.DatabaseError):
            self.database.execute(f"SELECT lambda_inbox.resolve_call('{running}', false)")
        self.assertEqual(self.column(f"SELECT id {calls} AND name = 'charge'"), ["3"])
        self.deliver({"id": 1, "call": "again"}, [], "ch_1")
        self.deliver({"id": 2, "call": "ch_2"}, ["call"], "ch_2")


class Node(Package, WithDatabase):
    language = "node"

    @classmethod
    def setUpClass(cls):
        folder = new_folder(HERE / "test_data/ferry.cts")
        run(folder, *TSC, "ferry.cts")
        cls.module = folder / "ferry.cjs"


class Python(Package, WithDatabase):
    language = "python"

    @classmethod
    def setUpClass(cls):
        cls.module = new_folder(HERE / "test_data/ferry.py") / "ferry.py"


class AsyncPython(Python):
    suffix = "_async"


class Types(unittest.TestCase):
    def test_a_fake_and_a_wrapper_of_inbox_compile(self):
        run(new_folder(HERE / "test_data/fakes.cts"), *TSC, "--noEmit", "fakes.cts")

    def test_mypy_accepts_the_program(self):
        options = ["--strict", "--cache-dir", os.devnull, "--follow-imports=silent"]
        run(new_folder(HERE / "test_data/ferry.py"), sys.executable, "-m", "mypy", *options, "ferry.py")
