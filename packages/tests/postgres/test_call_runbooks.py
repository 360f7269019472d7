"""The runbooks' SQL keeps the calls of `once` through a rename and a restore, and deletes only the chosen call."""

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

    def copy_calls_to(self, restored: Database) -> None:
        psql = find_program("psql", f"{os.environ.get('POSTGRES_BIN')}/psql")
        with tempfile.TemporaryDirectory() as folder:
            for database, words in (self.database, "Export the calls"), (restored, "Load the calls"):
                script = sql_after("restore.md", words)
                subprocess.run([psql, "-Xq", "-v", "ON_ERROR_STOP=1", database.url], input=script, text=True, cwd=folder, check=True)

    def test_a_restore_copies_the_calls_and_no_key(self) -> None:
        self.database.connection.execute(
            "INSERT INTO lambda_inbox.inbox (consumer, source, message_id, transport_message_id, sent_at, fingerprint) "
            "VALUES ('payments', 'order', 'paid', 'm-1', now(), '')"
        )
        restored = self.new_database()
        for _ in range(2):
            self.copy_calls_to(restored)
        self.assert_has_the_calls(restored, "payments")
        self.assertEqual(restored.one("SELECT count(*) FROM lambda_inbox.inbox"), 0)

    def test_the_copy_completes_a_call_that_was_running_and_keeps_existing_results(self) -> None:
        restored = self.new_database()
        begin(restored, "payments", "paid")
        restored.one("SELECT lambda_inbox.end_call('payments', 'charge', 'lost', gen_random_uuid(), 'ch-2')")
        self.copy_calls_to(restored)
        self.assertEqual([begin(restored, "payments", order)["result"] for order in ("paid", "lost")], ["ch-1", "ch-2"])

    def test_a_call_that_a_restore_lost_is_recorded_by_hand(self) -> None:
        self.database.connection.execute(sql_after("restore.md", "If the old database is gone"))
        self.assertEqual(begin(self.database, "payments", "order-7"), {"state": "done", "result": "THE_RESULT"})

    def test_a_long_result_is_recorded_by_hand(self) -> None:
        result = json.dumps("line\n" * 200)
        self.database.connection.execute(sql_after("restore.md", "more than 512 bytes").replace("THE_LONG_RESULT", result))
        self.assertEqual(begin(self.database, "payments", "order-7")["result"], result)

    def test_reprocessing_deletes_only_the_chosen_call(self) -> None:
        for consumer, name in ("payments", "charge"), ("payments", "mail"), ("billing", "charge"):
            self.database.one(f"SELECT lambda_inbox.end_call('{consumer}', '{name}', 'order-7', gen_random_uuid(), 'ok')")
        deleted = self.database.connection.execute(sql_after("reprocess.md", "delete the call"))
        self.assertEqual(deleted.rowcount, 1)
        self.assertEqual(begin(self.database, "payments", "order-7")["state"], "call")
