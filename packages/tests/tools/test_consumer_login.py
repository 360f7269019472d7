"""Follows docs/guide/production.md#a-login-for-the-consumer, with a password. tests/template checks the edits to the template."""

import json
import re
import shutil
import sys
import tempfile
import unittest
from pathlib import Path
from urllib.parse import urlsplit

import psycopg
from support import ROOT
from support.commands import command, program
from support.manual import marked

GRANTS = marked("login-grants")
CREATE_ROLE = marked("login-create-role")
PASSWORD = re.search(r"PASSWORD '(\w+)'", CREATE_ROLE)[1]
ROLE = re.search(r"ConsumerRoles: (\w+)", marked("login-template"))[1]


class ConsumerLogin(unittest.TestCase):
    def setUp(self):
        self.folder = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.folder)
        command("python", "init", "--name", "payments", "--from", ROOT.as_uri(), cwd=self.folder).check_returncode()
        # The role's name is fixed, so the test needs its own server. As on RDS, the owner is not a superuser.
        self.addCleanup(command, "python", "sandbox", "--stop", cwd=self.folder)
        sandbox = command("python", "sandbox", cwd=self.folder)
        sandbox.check_returncode()
        with psycopg.connect(sandbox.stdout.strip(), autocommit=True) as server:
            server.execute("CREATE ROLE master LOGIN CREATEROLE PASSWORD 'master'")
            server.execute("CREATE DATABASE shop OWNER master")
        address = f"127.0.0.1:{urlsplit(sandbox.stdout).port}/shop"
        self.owner_url = f"postgresql://master:master@{address}"
        self.consumer_url = f"postgresql://{ROLE}:{PASSWORD}@{address}"

    def migrate(self, **variables):
        arguments = [sys.executable, "-c", "import operations; operations.migrate({})"]
        ran = program("psycopg", arguments, self.folder / "src", DATABASE_URL=self.owner_url, **variables)
        self.assertEqual(ran.returncode, 0, ran.stderr)

    def deliver(self):
        record = {"messageId": "m-1", "body": json.dumps({"id": "p-1", "account": "ann", "amount": 30})}
        (self.folder / "event.json").write_text(json.dumps({"Records": [record]}))
        arguments = ["invoke", "../event.json", "--handler", "handler.handler"]
        return command("psycopg", *arguments, cwd=self.folder / "src", DATABASE_URL=self.consumer_url).stdout

    def test_the_consumer_processes_messages_but_cannot_drop_a_table(self):
        with (self.folder / "src/schema.sql").open("a") as schema:
            schema.write(GRANTS)
        # The project's handler tests run schema.sql without the role.
        self.migrate()
        with psycopg.connect(self.owner_url) as owner:
            owner.execute(CREATE_ROLE)
        self.migrate(LAMBDA_INBOX_CONSUMER_ROLES=ROLE)

        self.assertEqual([self.deliver(), self.deliver()], ["m-1: processed\n", "m-1: duplicate skipped\n"])
        with psycopg.connect(self.consumer_url, autocommit=True) as consumer:
            self.assertEqual(consumer.execute("TABLE payment").fetchall(), [("p-1", "ann", 30)])
            for statement in "DROP TABLE payment", "DROP TABLE lambda_inbox.inbox", "DELETE FROM lambda_inbox.inbox":
                self.assertRaises(psycopg.errors.InsufficientPrivilege, consumer.execute, statement)
