"""Below a tracer, each client works, and so do its guards."""

import json
import os
import subprocess
import sys
import unittest

from support import ROOT, TESTS, Database
from support.clients import PYTHON

# One process has one version of SQLAlchemy, and an adapter has no guards.
CLIENTS = [it for it in PYTHON if it not in ("sqlalchemy 1.4", "sqlmodel", "own")]
# For each tracer, a client whose queries it records.
TRACED_CLIENT = {
    "opentelemetry": "psycopg by a function",
    "xray": "psycopg2",
    "datadog": "psycopg by a function",
    "sentry": "sqlalchemy on psycopg",
}


class Tracers(unittest.TestCase):
    def works_below(self, tracer, traces):
        database = Database()
        self.addCleanup(database.drop)
        database.connection.execute("CREATE TABLE traced (client text, does text)")
        command = [sys.executable, "-B", TESTS / "python/traced.py", tracer, database.url, *CLIENTS]
        variables = os.environ | {"PYTHONPATH": str(ROOT / "packages/python")}
        ran = subprocess.run(command, env=variables, capture_output=True, text=True, timeout=180, check=False)
        self.assertEqual(ran.returncode, 0, ran.stderr)
        seen = json.loads(ran.stdout.splitlines()[-1])
        for client in CLIENTS:
            with self.subTest(client):
                results = seen[client][0]
                self.assertEqual([it for it, _ in results], ["processed", "failed", "failed", "processed", "processed"], results)
                self.assertEqual(database.one(f"SELECT array_agg(does ORDER BY does) FROM traced WHERE client = '{client}'"), list("abc"))
        joined = "SELECT string_agg(does, ' ') FROM traced WHERE client LIKE 'joined %' GROUP BY client"
        self.assertEqual(set(database.connection.execute(joined)), {("COMMIT",)})
        self.assertGreaterEqual(seen[traces][1], 3, "the tracer must see the handlers' queries")

    def test_each_client_works_below_a_tracer(self):
        # The tracer of Powertools is X-Ray's.
        for tracer in "opentelemetry", "xray", "datadog", "sentry":
            with self.subTest(tracer):
                self.works_below(tracer, traces=TRACED_CLIENT[tracer])
