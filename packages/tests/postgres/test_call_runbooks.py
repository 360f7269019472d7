"""The runbooks' SQL keeps the calls of `once` through a rename and a restore."""

import json
import os
import re
import subprocess
import tempfile
import unittest

from support import ROOT, Database, find_program


def sql_after(page: str, words: str) -> str:
    text = (ROOT / "docs/runbooks" / page).read_text(encoding="utf-8")
    return re.search(rf"(?s){words}.*?```sql(.*?)```", text)[1]


def begin(database: Database, consumer: str, order_id: str) -> dict[str, str]:
    """Returns what `once` finds, and records an attempt if there is none."""
    return json.loads(database.one(f"SELECT lambda_inbox.begin_call('{consumer}', 'charge', '{order_id}', gen_random_uuid(), 0, NULL)"))


class Runbooks(unittest.TestCase):
    def setUp(self) -> None:
        self.database = self.new_database()
        self.database.one("SELECT lambda_inbox.end_call('payments', 'charge', 'paid', gen_random_uuid(), 'ch-1')")
        begin(self.database, "payments", "lost")

    def new_database(self) -> Database:
        database = Database()
        self.addCleanup(database.drop)
        return database

    def assert_has_the_calls(self, database: Database, consumer: str) -> None:
        self.assertEqual(begin(database, consumer, "paid"), {"state": "done", "result": "ch-1"})
        self.assertEqual(begin(database, consumer, "lost")["state"], "unknown")

    def test_a_new_name_gets_the_calls_and_resolves_them_separately(self) -> None:
        for _ in range(2):
            self.database.connection.execute(sql_after("consumer-names.md", "## Copy the calls"))
        self.assert_has_the_calls(self.database, "billing")
        self.database.one(f"SELECT lambda_inbox.resolve_call('{begin(self.database, 'billing', 'lost')['attempt']}', true, 'ch-2')")
        self.assertEqual(begin(self.database, "billing", "lost"), {"state": "done", "result": "ch-2"})
        self.assert_has_the_calls(self.database, "payments")

    def test_the_steps_that_copy_keys_to_another_database_also_copy_calls(self) -> None:
        restored = self.new_database()
        psql = find_program("psql", f"{os.environ.get('POSTGRES_BIN')}/psql")
        with tempfile.TemporaryDirectory() as folder:
            for database, words in (self.database, "export them"), (restored, "Load them"):
                script = sql_after("missing-keys.md", words).replace("lambda_inbox.inbox", "lambda_inbox.inbox_call")
                subprocess.run([psql, "-Xq", "-v", "ON_ERROR_STOP=1", database.url], input=script, text=True, cwd=folder, check=True)
        self.assert_has_the_calls(restored, "payments")

    def test_a_call_that_a_restore_lost_is_recorded_by_hand(self) -> None:
        self.database.connection.execute(sql_after("restore.md", "### Recover the calls"))
        self.assertEqual(begin(self.database, "payments", "order-7"), {"state": "done", "result": "THE_RESULT"})
