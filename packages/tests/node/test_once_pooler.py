"""`once` behind PgBouncer in transaction mode, with one server connection more than the concurrency."""

import json
import os
import subprocess
import unittest

from support import TESTS, Database, PgBouncer
from support.clients import NODE
from support.commands import PATHS


class BehindPgBouncer(unittest.TestCase):
    def test_each_client_makes_each_call_once(self):
        database = Database()
        self.addCleanup(database.drop)
        pooler = PgBouncer(database)
        self.addCleanup(pooler.stop)
        clients = NODE
        variables = os.environ | PATHS | {"DATABASE_URL": pooler.url}
        command = ["node", "once-pooler.js", *clients]
        ran = subprocess.run(command, cwd=TESTS / "node", env=variables, capture_output=True, text=True, timeout=300, check=False)
        self.assertEqual(ran.returncode, 0, ran.stderr)
        expected = {"outcomes": ["failed"] * 3 + ["processed"] * 3, "charges": 3}
        self.assertEqual(json.loads(ran.stdout), dict.fromkeys(clients, expected), ran.stderr)
