"""The example and the commands of docs/guide/scaling.md#several-databases, and what happens without a router."""

import json
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from support import MODULES, ROOT, TESTS, Database, emulator, record
from support.commands import PATHS
from support.create_inbox import ids, message
from support.environment import Environment
from support.manual import marked

EXAMPLE = ROOT / "examples/several-databases"


class SeveralDatabases(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory()
        cls.addClassCleanup(folder.cleanup)
        cls.folder, cls.east, cls.west = Path(folder.name), Database(), Database()
        for database in cls.east, cls.west:
            cls.addClassCleanup(database.drop)
            database.connection.execute((EXAMPLE / "schema.sql").read_text())

    def output(self, *arguments, **variables):
        ran = subprocess.run(arguments, cwd=self.folder, env=os.environ | PATHS | variables, capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(ran.returncode, 0, ran.stderr)
        return ran.stdout

    def router(self, program, queue, query="?sslmode=disable", **tenants):
        """Returns a function that delivers records, and checks which of them go back."""
        databases = {"east": self.east.url + query, "west": self.west.url + query, "gone": f"{self.west.url}_gone{query}"}
        variables = {"DATABASES": json.dumps(databases), "TENANTS": json.dumps(tenants), "PAYMENTS_QUEUE": queue.arn}
        variables |= {"NODE_PATH": MODULES, "PYTHONPATH": f"{ROOT / 'packages/python'}:{EXAMPLE}"}
        with (self.folder / "log").open("a") as log:
            environment = Environment(program, self.folder, emulator.variables() | variables, log)
        self.addCleanup(environment.stop)

        def deliver(*records, back=()):
            failures = (environment.invoke({"Records": records}) or {}).get("batchItemFailures", ["no response"])
            self.assertCountEqual(failures, [{"itemIdentifier": id} for id in ids(*back)], (self.folder / "log").read_text())

        return deliver

    def balances(self):
        return [dict(it.connection.execute("TABLE tenant_account").fetchall()) for it in (self.east, self.west)]

    def routes_transfers_and_moves(self, *program):
        for database, rows in (self.east, "('ann', 100), ('bob', 0)"), (self.west, "('cy', 0)"):
            database.connection.execute(f"TRUNCATE tenant_account, lambda_inbox.inbox; INSERT INTO tenant_account VALUES {rows}")
        queue = emulator.Queue()
        # This server has no trusted certificate, so a plain URL is refused.
        refused = message(id="0", tenant="bob", amount=9)
        self.router(program, queue, query="", bob="east")(refused, back=[refused])
        deliver = self.router(program, queue, ann="east", bob="east", cy="west", di="gone")
        good = [message(id="1", tenant="ann", amount=30, to="cy"), message(id="1", tenant="cy", amount=5), message(id="1", tenant="bob", amount=1)]
        bad = [*(message(id="2", tenant=it, amount=500, to="cy") for it in ("di", "nobody", "ann")), record("{"), record("null")]
        for _ in range(2):
            deliver(*bad, *good, back=bad)
        (credit,) = queue.drain()
        deliver(credit, credit | {"messageId": "a second copy"})
        self.assertEqual(self.balances(), [{"ann": 70, "bob": 1}, {"cy": 35}])

        path = os.pathsep.join(filter(None, [os.environ["PATH"], os.environ.get("POSTGRES_BIN")]))
        self.output("bash", "-c", marked("move-tenant"), OLD=self.east.url, NEW=self.west.url, TENANT="ann", PATH=path)
        new = message(id="3", tenant="ann", amount=2)
        deliver(new, back=[new])
        deliver = self.router(program, queue, ann="west", bob="east", cy="west")
        deliver(*good, new)
        self.assertEqual((self.balances(), queue.drain()), ([{"bob": 1}, {"ann": 72, "cy": 35}], []))

        # Without its keys, the tenant pays twice.
        self.west.connection.execute("DELETE FROM lambda_inbox.inbox WHERE source = 'ann'")
        deliver(good[0])
        self.assertEqual(self.balances()[1]["ann"], 42)

    def test_the_example_in_typescript(self):
        self.output(f"{MODULES}/.bin/esbuild", EXAMPLE / "router.ts", "--bundle", "--platform=node", "--packages=external", "--outfile=router.cjs")
        self.routes_transfers_and_moves("node", TESTS / "node/bootstrap.mjs", self.folder / "router.cjs")

    def test_the_example_in_python(self):
        self.routes_transfers_and_moves(sys.executable, "-B", TESTS / "python/bootstrap.py", "router")

    def test_a_claim_in_another_database_is_named_and_a_rollback_is_not_taken_for_one(self):
        for program in ("node", TESTS / "node/astray.js"), (sys.executable, "-B", TESTS / "python/astray.py"):
            printed = self.output(*program, self.east.url, self.west.url)
            for own, adapted, *rolled_back in zip(*json.loads(printed.splitlines()[-1])):
                with self.subTest(program[0]):
                    self.assertIn("the handler has claimed it in another database", own)
                    self.assertIn("several databases", adapted)
                    self.assertNotIn("database", " ".join(rolled_back))
