"""`sandbox` and `invoke` off the beaten path. The quickstart itself is in tests/install."""

import json
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

import psycopg
from support import ROOT, SERVER, Database, PgBouncer
from support.commands import command


class EachLanguage:
    def setUp(self):
        self.folder = Path(tempfile.mkdtemp(" my folder"))
        self.addCleanup(shutil.rmtree, self.folder)
        self.addCleanup(self.type, "sandbox", "--stop")
        self.url = ""
        self.url = self.type("sandbox").stdout.strip()
        self.type("migrate")

    def type(self, *arguments, code=0):
        ran = command(self.driver, *arguments, cwd=self.folder, DATABASE_URL=self.url)
        self.assertEqual(ran.returncode, code, ran.stderr)
        return ran

    def test_a_second_start_keeps_files_and_server_and_stop_ends_it(self):
        (self.folder / self.sample).write_text("mine")
        self.assertEqual(self.type("sandbox").stdout.strip(), self.url)
        self.assertEqual((self.folder / self.sample).read_text(), "mine")
        with psycopg.connect(self.url) as connection:
            data, address = connection.execute("SELECT current_setting('data_directory'), current_setting('listen_addresses')").fetchone()
        self.assertEqual(address, "127.0.0.1")
        self.assertRaises(psycopg.OperationalError, psycopg.connect, self.url, password="wrong")
        self.type("sandbox", "--stop")
        self.assertRaises(psycopg.OperationalError, psycopg.connect, self.url)
        self.assertFalse(Path(data).exists())

    def test_an_event_is_the_same_with_a_byte_order_mark(self):
        event = (self.folder / "event.json").read_text().replace("m-1", "m-é").replace("\n", "\r\n")
        outcomes = []
        for mark in "", "\ufeff":
            (self.folder / "saved.json").write_bytes((mark + event).encode())
            outcomes.append(self.type("invoke", "saved.json").stdout)
        self.assertEqual(outcomes, ["m-é: processed\n", "m-é: duplicate skipped\n"])
        (self.folder / "saved.json").write_bytes(event.encode("latin-1"))
        self.assertRegex(self.type("invoke", "saved.json", code=3).stderr, "convert it to UTF-8|'utf-8' codec can't decode")

    def test_control_characters_do_not_reach_the_terminal(self):
        event = (self.folder / "event.json").read_text().replace("m-1", r"m\u001b]0;title\u0007\u009b1")
        (self.folder / "saved.json").write_text(event)
        self.assertEqual(self.type("invoke", "saved.json").stdout, "m\ufffd]0;title\ufffd\ufffd1: processed\n")

    def test_mistakes_name_their_fix(self):
        for text in "{", "null", '{"account": 7}', '{"Records": []}', '{"Records": [{"messageId": "m-1", "body": {}}]}':
            (self.folder / "wrong.json").write_text(text)
            self.assertIn("an event looks like", self.type("invoke", "wrong.json", code=3).stderr)
        self.assertIn("export DATABASE_URL=", command(self.driver, "invoke", "event.json", cwd=self.folder).stderr)
        self.assertIn("other.json", self.type("invoke", "other.json", code=3).stderr)
        self.type("invoke", code=2)
        (self.folder / "src").mkdir()
        (self.folder / self.sample).rename(self.folder / "src" / self.sample)
        self.assertIn("--handler", self.type("invoke", "event.json", code=3).stderr)
        self.assertEqual(self.type("invoke", "event.json", "--handler", "src/index.handler").stdout, "m-1: processed\n")
        self.a_failure_has_its_reason()

    def a_failure_has_its_reason(self):
        """This is part of another test, because each sandbox takes seconds."""
        event = self.folder / "event.json"
        event.write_text(event.read_text().replace("7", "8").replace("m-1", "m-2"))
        ran = self.type("invoke", "event.json", "--handler", "src/index.handler", code=1)
        self.assertRegex(ran.stdout, r"\Am-2: failed: \w+: there is no such account\n\Z")
        (self.folder / self.sample).write_text(self.released)
        ran = self.type("invoke", "event.json", code=1)
        self.assertRegex(ran.stdout, r"\Am-2: failed: .*the reason\n\Z")


class WithoutSample(unittest.TestCase):
    def test_each_command_gives_an_empty_database_and_writes_no_file(self):
        folder = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, folder)
        self.addCleanup(command, "inboxctl", "sandbox", "--stop", cwd=folder)
        for way in "pg", "psycopg", "inboxctl":
            ran = command(way, "sandbox", "--no-sample", cwd=folder)
            self.assertEqual((ran.returncode, list(folder.iterdir())), (0, []), ran.stderr)
            with psycopg.connect(ran.stdout.strip()) as connection:
                self.assertEqual(connection.execute("SELECT relname FROM pg_stat_user_tables").fetchall(), [])


class MakeTargets(unittest.TestCase):
    def test_they_ignore_a_sandboxs_url_but_no_other(self):
        with tempfile.TemporaryDirectory() as folder:
            sandbox = command("pg", "sandbox", "--no-sample", cwd=folder).stdout.strip()
            command("pg", "sandbox", "--stop", cwd=folder)
        self.assertIn("127.0.0.1", sandbox)
        own = "postgresql://postgres:secret@127.0.0.1:25432/postgres"
        for exported, used in (sandbox, ""), (own, own), (SERVER, SERVER):
            line = ["env", f"DATABASE_URL={exported}", ROOT / "scripts/with-postgres", "sh", "-c", 'echo "$DATABASE_URL"']
            self.assertEqual(subprocess.check_output(line, text=True).strip(), used)


class Node(EachLanguage, unittest.TestCase):
    driver, sample = "pg", "index.js"
    released = """
const pool = new (require('pg').Pool)({ connectionString: process.env.DATABASE_URL });
exports.handler = require('lambda-inbox').exactlyOnce('payments', (sql) => pool.query(sql), () => Promise.reject(Error('the reason')));
"""

    def test_the_sample_runs_among_es_modules(self):
        (self.folder / self.sample).unlink()
        (self.folder / "package.json").write_text('{"type": "module"}')
        self.type("sandbox")
        self.assertEqual(self.type("invoke", "event.json").stdout, "m-1: processed\n")


class Python(EachLanguage, unittest.TestCase):
    driver, sample = "psycopg", "index.py"
    released = """
import os, lambda_inbox, psycopg
@lambda_inbox.exactly_once("payments", psycopg.connect(os.environ["DATABASE_URL"], autocommit=True).execute)
def handler(record, claim):
    raise LookupError("the reason")
"""


class PythonSample(unittest.TestCase):
    def test_it_works_behind_a_pooler_that_tracks_no_prepared_statements(self):
        database = Database()
        self.addCleanup(database.drop)
        database.connection.execute("INSERT INTO account (id, balance) VALUES (3, 50)")
        pooler = PgBouncer(database)
        self.addCleanup(pooler.stop)
        with tempfile.TemporaryDirectory() as folder:
            shutil.copy(ROOT / "packages/python/lambda_inbox/_cli/sample.py", Path(folder, "index.py"))
            # By default, psycopg prepares a statement after five uses. The second process gets the server session of the first.
            for process in "first", "second":
                records = [{"messageId": f"{process}-{n}", "body": '{"account": 3, "amount": 2}'} for n in range(10)]
                Path(folder, "event.json").write_text(json.dumps({"Records": records}))
                ran = command("psycopg", "invoke", "event.json", cwd=folder, DATABASE_URL=pooler.url)
                self.assertEqual(ran.returncode, 0, ran.stdout + ran.stderr)
        self.assertEqual(database.one("SELECT balance FROM account WHERE id = 3"), 10)
