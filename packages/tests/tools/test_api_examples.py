"""Runs the examples in the type definitions and docstrings on Postgres, and checks their effects."""

import ast
import os
import re
import subprocess
import sys
import tempfile
import textwrap
import unittest
from pathlib import Path

from support import MODULES, ROOT, Database
from support.commands import PATHS

# Each example processes a payment of 30 for account 1. These queries show its effect after a failed delivery, a retry and a duplicate.
PAYMENTS = ("SELECT array_agg(amount) FROM payment", [30])
BALANCE = ("SELECT balance FROM account", -30)
PUBLISHED = ("SELECT array_agg(body::jsonb) FROM lambda_inbox.outbox", [{"account": 1, "amount": 30}])


class Examples(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name)

    def check(self, command, effects=()):
        """Runs the command with a new database, and then compares the result of each query."""
        database = Database()
        self.addCleanup(database.drop)
        database.connection.execute("CREATE TABLE payment (account int, amount int)")
        variables = os.environ | PATHS | {"DATABASE_URL": database.url, "RECEIPTS_QUEUE": "arn:aws:sqs:us-east-1:123456789012:receipts"}
        result = subprocess.run(command, cwd=self.folder, env=variables, capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        for query, expected in effects:
            self.assertEqual(database.one(query), expected)


def node_examples():
    """Returns the code after each @example, by the name that its comment documents."""
    examples = {}
    for file in (ROOT / "packages/node").glob("**/*.d.ts"):
        if "cdk" not in file.relative_to(ROOT).parts:
            for comment, name in re.findall(r"(?s)\* @example\n(.*?)\*/\s*(?:export function )?(\w+)", file.read_text()):
                examples[name] = re.sub(r"(?m)^ *\* ?", "", comment)
    return examples


class Node(Examples):
    IMPORTS = """
        import { createInbox, exactlyOnce } from 'lambda-inbox';
        import postgres from 'postgres';
        import { z } from 'zod';
        const Payment = z.object({ account: z.int(), amount: z.int() });
    """
    INBOX = "const inbox = createInbox('payments', pool, { schema: Payment });\n"
    DELIVER = """
        import assert from 'node:assert/strict';
        import { deliver, deliverWithFailure, sqsEvent } from 'lambda-inbox/testing';
        const { handler } = await import(process.argv[2]);
        const event = sqsEvent({ account: 1, amount: 30 });
        const results = [...(await deliverWithFailure(handler, event)), ...(await deliver(handler, event))];
        assert.deepEqual(results.map((result) => result.outcome), ['failed', 'processed', 'duplicate']);
        process.exit();
    """

    def test_each_example_compiles_and_has_its_effect_once(self):
        examples = node_examples()
        # The shorter examples omit their setup. They use the pool from the example of databaseConfig.
        setup = examples.pop("databaseConfig") + self.IMPORTS
        functions = {
            "payments": (examples.pop("createInbox"), [PAYMENTS]),
            "handler": (setup + self.INBOX + examples.pop("handler"), [BALANCE]),
            "publish": (setup + self.INBOX + examples.pop("publish"), [PAYMENTS, PUBLISHED]),
            "once": (setup + self.INBOX + examples.pop("once"), [("SELECT balance FROM account", 30)]),
            "join": (setup + examples.pop("join"), [PAYMENTS]),
            "own_transaction": (setup + examples.pop("exactlyOnce"), [PAYMENTS]),
        }
        programs = {name: code for name, (code, _) in functions.items()}
        programs["testing"] = examples.pop("createDatabase")
        self.assertEqual(examples, {}, "add these examples to this test")

        (self.folder / "node_modules").symlink_to(MODULES)
        (self.folder / "package.json").write_text('{"type": "module"}')
        (self.folder / "deliver.js").write_text(self.DELIVER)
        for name, code in programs.items():
            (self.folder / f"{name}.ts").write_text(code)
        options = "--strict --skipLibCheck --module nodenext --target es2022 --types node --preserveSymlinks".split()
        self.check([f"{MODULES}/.bin/tsc", *options, *(f"{name}.ts" for name in programs)])

        for name, (_, effects) in functions.items():
            with self.subTest(name):
                self.check(["node", "deliver.js", f"./{name}.js"], effects)
        # This example has its own database and assertions.
        self.check(["node", "testing.js"])


def python_examples():
    """Returns the indented blocks after each `::` in a docstring, by the name of the function or class."""
    examples = {}
    for file in (ROOT / "packages/python/lambda_inbox").glob("**/*.py"):
        for node in ast.walk(ast.parse(file.read_text())):
            if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)):
                for block in re.findall(r"::\n\n((?:(?: {4}.*)?\n)+)", f"{ast.get_docstring(node)}\n"):
                    examples.setdefault(node.name, []).append(textwrap.dedent(block))
    return examples


class Python(Examples):
    IMPORTS = textwrap.dedent("""
        import json, os
        from lambda_inbox import create_inbox, exactly_once
        from sqlalchemy import create_engine, text
        from sqlalchemy.orm import Session
    """)
    DELIVER = textwrap.dedent("""
        from lambda_inbox.testing import deliver, deliver_with_failure, sqs_event
        event = sqs_event({"account": 1, "amount": 30})
        results = deliver_with_failure(handler, event) + deliver(handler, event)
        assert [result.outcome for result in results] == ["failed", "processed", "duplicate"], results
    """)

    def test_each_example_has_its_effect_once(self):
        examples = python_examples()
        first, joined = examples.pop("create_inbox")
        [connect] = examples.pop("connect")
        [handler] = examples.pop("handler")
        [publish] = examples.pop("publish")
        [own_transaction] = examples.pop("exactly_once")
        [testing] = examples.pop("create_database")
        self.assertEqual(examples, {}, "add these examples to this test")

        # The shorter examples omit their setup. They use the inbox or the engine from the example of connect.
        setup = self.IMPORTS + connect
        functions = {
            "create_inbox": (first, [PAYMENTS]),
            "handler": (setup + handler, [BALANCE]),
            "publish": (setup + publish, [PAYMENTS, PUBLISHED]),
            "join": (setup + joined, [PAYMENTS]),
            "exactly_once": (setup + own_transaction, [PAYMENTS]),
        }
        for name, (code, effects) in functions.items():
            with self.subTest(name):
                self.check([sys.executable, "-c", code + self.DELIVER], effects)
        # This example has its own database and assertions.
        (self.folder / "payments.py").write_text(first)
        self.check([sys.executable, "-c", testing])


if __name__ == "__main__":
    unittest.main()
