"""Commands whose output goes to a pipe that its reader has closed, as with `| head`."""

import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import psycopg
from support import ROOT, Database, record
from support.commands import INBOXCTL, PATHS

PACKAGES = {"node": ["node", ROOT / "packages/node/cli/main.js"], "python": [sys.executable, "-m", "lambda_inbox"]}
# The exit code of a successful command whose output was lost. Scripts with `pipefail` rely on Node's 0.
SUCCESS = {"node": 0, "python": 141, "inboxctl": 141}

# Both handlers print to both streams, and fail the message whose body is false.
HANDLERS = {
    "index.js": """
const { Pool } = require('pg');
const inbox = require('lambda-inbox').createInbox('noisy', new Pool({ connectionString: process.env.DATABASE_URL }));
exports.handler = inbox.handler(async ({ body }, tx) => {
  process.stdout.write('working\\n');
  process.stderr.write('working\\n');
  if (!body) throw new Error('declined');
});
""",
    "index.py": """
import os, sys, psycopg
from lambda_inbox import create_inbox

@create_inbox("noisy", lambda: psycopg.connect(os.environ["DATABASE_URL"])).handler
def handler(message, tx):
    print("working", flush=True)
    print("working", file=sys.stderr)
    assert message.body
""",
}


class ClosedPipe(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name)
        reader, self.closed = os.pipe()
        os.close(reader)
        self.addCleanup(os.close, self.closed)

    def run_with_closed(self, streams: list[str], arguments: list, url: str = "") -> subprocess.CompletedProcess:
        pipes = {name: self.closed if name in streams else subprocess.PIPE for name in ("stdout", "stderr")}
        variables = os.environ | PATHS | {"DATABASE_URL": url, "INBOX_REPO": ROOT.as_uri()}
        return subprocess.run(arguments, cwd=self.folder, env=variables, text=True, timeout=120, check=False, **pipes)

    def test_a_successful_command_ends_quietly(self) -> None:
        database = Database()
        self.addCleanup(database.drop)
        for name, program in PACKAGES.items():
            for line in "migrate", "migrate --print", f"init {name}-shop", "prune --consumer shop --retention 28d --source-retention 18d":
                with self.subTest(name, command=line):
                    ran = self.run_with_closed(["stdout"], [*program, *line.split()], database.url)
                    self.assertEqual(
                        (ran.returncode, [text for text in ran.stderr.splitlines() if "warning:" not in text]), (SUCCESS[name], [])
                    )

    def test_pythons_command_writes_to_streams_in_memory(self) -> None:
        program = """
import io, runpy, sys
sys.stdout, sys.stderr = io.StringIO(), io.TextIOWrapper(io.BytesIO())
captured = sys.stdout
try:
    runpy.run_module("lambda_inbox", run_name="__main__")
finally:
    print(captured.getvalue(), file=sys.__stdout__)
"""
        ran = self.run_with_closed([], [sys.executable, "-c", program, "--version"])
        self.assertEqual(ran.returncode, 0)
        self.assertIn("lambda-inbox ", ran.stdout)

    def test_an_error_keeps_its_exit_code(self) -> None:
        for name, program in PACKAGES.items():
            for line, code in ("nonsense", 2), ("status", 2), ("invoke missing.json", 3):
                with self.subTest(name, command=line):
                    self.assertEqual(self.run_with_closed(["stdout", "stderr"], [*program, *line.split()]).returncode, code)

    def test_invoke_finishes_its_batch_and_reports_a_failed_message(self) -> None:
        database = Database()
        self.addCleanup(database.drop)
        for file, text in HANDLERS.items():
            (self.folder / file).write_text(text)
        for name, program in PACKAGES.items():
            for streams, last, code in (["stdout", "stderr"], True, SUCCESS[name]), (["stdout", "stderr"], False, 1), (["stderr"], True, 0):
                with self.subTest(name, closed=streams, code=code):
                    (self.folder / "event.json").write_text(
                        json.dumps({"Records": [record(json.dumps(body)) for body in (True, True, last)]})
                    )
                    ran = self.run_with_closed(streams, [*program, "invoke", "event.json"], database.url)
                    keys = database.connection.execute("DELETE FROM lambda_inbox.inbox").rowcount
                    self.assertEqual((ran.returncode, keys), (code, 2 + last))

    def test_the_sandbox_starts_and_stops(self) -> None:
        stop = [INBOXCTL, "sandbox", "--stop"]
        self.addCleanup(self.run_with_closed, [], stop)
        for name, program in (PACKAGES | {"inboxctl": [INBOXCTL]}).items():
            with self.subTest(name):
                self.assertEqual(self.run_with_closed(["stdout", "stderr"], [*program, "sandbox"]).returncode, SUCCESS[name])
        url = self.run_with_closed(["stderr"], [INBOXCTL, "sandbox"]).stdout.strip()
        self.assertIn("@127.0.0.1:", url)
        psycopg.connect(url).close()
        self.assertEqual(self.run_with_closed(["stderr"], stop).returncode, 0)
