"""Clients put the statement into their errors, and the statement of `publish` has the body."""

import json
import os
import subprocess
import sys
import unittest

from support import TESTS, Database
from support.commands import PATHS

QUEUE = "arn:aws:sqs:eu-central-1:111122223333:parcels"

# What runs before publish in its transaction, the destination, the SQLSTATE, and a part of the error's text.
CASES = [
    ("SELECT 'nothing'", f"{QUEUE}.fifo", "22023", "give the message a group"),
    ("SELECT set_config('role', 'pg_monitor', true)", QUEUE, "42501", "denied for schema lambda_inbox; run the migrations"),
    ("SELECT set_config('transaction_read_only', 'on', true)", QUEUE, "25006", "read-only transaction"),
]


class PublishErrors(unittest.TestCase):
    def test_with_each_client_the_error_has_the_sqlstate_and_the_fix_and_not_the_body(self):
        database = Database()
        self.addCleanup(database.drop)
        cases, variables = json.dumps([case[:2] for case in CASES]), os.environ | PATHS | {"DATABASE_URL": database.url}
        programs = [["node", TESTS / "node/publish-errors.js"], [sys.executable, TESTS / "python/publish_errors.py"]]
        for process in [subprocess.Popen([*program, cases], env=variables, stdout=subprocess.PIPE) for program in programs]:
            for client, errors in json.loads(process.communicate()[0]).items():
                self.assertEqual(len(errors), len(CASES), client)
                for (*_, sqlstate, fix), (found, text) in zip(CASES, errors):
                    with self.subTest(client=client, sqlstate=sqlstate):
                        self.assertEqual(found, sqlstate)
                        self.assertIn(fix, text)
                        # The second is the body in base64.
                        self.assertNotRegex(text, "secret|c2VjcmV0")
