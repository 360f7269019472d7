"""Clients put a failed statement into their errors, the server logs it, and the statement of `publish` has the body."""

import json
import os
import re
import subprocess
import sys
import unittest

from support import TESTS, Database
from support.cluster import Cluster
from support.commands import PATHS

QUEUE = "arn:aws:sqs:eu-central-1:111122223333:parcels"
# The second is the body in base64.
BODY = "secret|c2VjcmV0"

# What runs before publish in its transaction, the destination, the SQLSTATE, and a part of the error's text.
CASES = [
    ("SELECT 'nothing'", f"{QUEUE}.fifo", "22023", "give the message a group"),
    ("SELECT set_config('role', 'pg_monitor', true)", QUEUE, "42501", "denied for schema lambda_inbox; grant the current role"),
    ("SELECT set_config('transaction_read_only', 'on', true)", QUEUE, "25006", "read-only transaction"),
]


def errors_by_client(database, cases):
    cases, variables = json.dumps([case[:2] for case in cases]), os.environ | PATHS | {"DATABASE_URL": database.url}
    programs = [["node", TESTS / "node/publish-errors.js"], [sys.executable, TESTS / "python/publish_errors.py"]]
    processes = [subprocess.Popen([*program, cases], env=variables, stdout=subprocess.PIPE) for program in programs]
    return {client: errors for process in processes for client, errors in json.loads(process.communicate()[0]).items()}


class PublishErrors(unittest.TestCase):
    def test_with_each_client_the_error_has_the_sqlstate_and_the_fix_and_not_the_body(self):
        database = Database()
        self.addCleanup(database.drop)
        for client, errors in errors_by_client(database, CASES).items():
            self.assertEqual(len(errors), len(CASES), client)
            for (*_, sqlstate, fix), (found, text, is_aborted) in zip(CASES, errors):
                with self.subTest(client=client, sqlstate=sqlstate):
                    self.assertEqual(found, sqlstate)
                    self.assertIn(fix, text)
                    self.assertNotRegex(text, BODY)
                    self.assertNotIn("RAISE", text)
                    self.assertTrue(is_aborted)

    def test_the_servers_log_has_the_reason_for_a_refusal_and_not_the_body(self):
        with Cluster() as cluster:
            cluster.start()
            database, log = Database(server_url=cluster.primary_url), cluster.folder / "primary.log"
            cluster.callback(database.drop)
            clients = errors_by_client(database, CASES[:1])
            self.assertEqual(len(re.findall("ERROR: .*give the message a group", log.read_text())), len(clients))
            self.assertNotRegex(log.read_text(), BODY)

            # Other errors log the body, unless the server has the setting from SECURITY.md.
            database.connection.execute(f"ALTER DATABASE {database.name} SET log_min_error_statement = panic")
            errors_by_client(database, CASES[1:])
            self.assertNotRegex(log.read_text(), BODY)
            database.connection.execute(f"ALTER DATABASE {database.name} RESET ALL")
            errors_by_client(database, CASES[1:])
            self.assertRegex(log.read_text(), BODY)
