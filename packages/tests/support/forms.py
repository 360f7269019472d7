"""One handler in both forms of the Python package, on a database of its own. It books the body's id, and fails for the id `bad`."""

import io
import json
import os
import re
import subprocess
import sys
import unittest
from contextlib import ExitStack, redirect_stdout

import psycopg

from support import ROOT, TESTS
from support.commands import PATHS

sys.path.insert(0, str(ROOT / "packages/python"))
from lambda_inbox import create_inbox, exactly_once
from lambda_inbox.testing import create_database

TAP_RESULT = re.compile(r"^ *(?P<failed>not )?ok \d+ - (?P<name>[^\n]*)\n +---\n(?P<details>.*?)^ +\.\.\.$", re.MULTILINE | re.DOTALL)


def book(body, tx, _record=None):
    if body["id"] == "bad":
        raise LookupError("the real error")
    tx.execute("INSERT INTO booking VALUES (%(id)s)", body)


def outcomes(results):
    return [result.outcome + ", retried" * result.is_retried for result in results]


class InNode(unittest.TestCase):
    def passes(self, file):
        """Runs a file with `node --test`, and reports each of its tests under its own name."""
        command = ["node", "--test", "--test-reporter=tap", file]
        ran = subprocess.run(command, cwd=TESTS / "node", env=os.environ | PATHS, capture_output=True, text=True, timeout=600, check=False)
        # Node reports an error outside of the tests under the file's name, and its text only in the comments.
        results = [result for result in TAP_RESULT.finditer(ran.stdout) if not result["name"].endswith(file)]
        for result in results:
            with self.subTest(result["name"]):
                if result["failed"]:
                    self.fail(f"\n{result['details']}")
        if not any(result["failed"] for result in results):
            self.assertEqual(ran.returncode, 0, ran.stdout + ran.stderr)


class Shop(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cleanups = ExitStack()
        cls.addClassCleanup(cleanups.close)
        cls.database = cleanups.enter_context(create_database())
        cls.connection = cleanups.enter_context(psycopg.connect(cls.database.url, autocommit=True))
        cls.connection.execute("CREATE TABLE booking (id text)")

    def setUp(self):
        self.cleanups, self.log = ExitStack(), io.StringIO()
        self.addCleanup(self.cleanups.close)
        self.cleanups.enter_context(redirect_stdout(self.log))
        self.connection.execute("TRUNCATE booking, lambda_inbox.inbox")

    def connect(self):
        connection = psycopg.connect(self.database.url, autocommit=True)
        self.addCleanup(connection.close)
        return connection

    def booked(self):
        return [row["id"] for row in self.database.query("SELECT id FROM booking ORDER BY id")]


class CreateInboxForm(Shop):
    def form(self, work, **options):
        """Makes a function from `work(body, tx, record)`."""
        return create_inbox("create-inbox", self.connect, **options).handler(lambda message, tx: work(message.body, tx, message.record))


class ExactlyOnceForm(Shop):
    def form(self, work, **options):
        connection = self.connect()

        @exactly_once("exactly-once", connection.execute, **options)
        def handler(record, claim):
            with connection.transaction():
                claim(connection)
                work(json.loads(record["body"]), connection, record)

        return handler
