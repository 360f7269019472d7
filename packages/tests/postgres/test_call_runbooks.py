"""The runbooks' SQL keeps the calls of `once` through a rename and a restore, and deletes only the chosen call. Also the SQL for tenants."""

import json
import os
import subprocess
import tempfile
import unittest
import uuid
from unittest.mock import ANY

import psycopg
from support import MIGRATION, ROOT, Database, find_program
from support.manual import marked


def begin(database: Database, consumer: str, order_id: str) -> dict[str, str]:
    """Returns what `once` finds, and records an attempt if there is none."""
    return json.loads(database.one(f"SELECT lambda_inbox.begin_call('{consumer}', 'charge', '{order_id}', gen_random_uuid(), 0, NULL)"))


def begin_request(database: Database, request_hash: str) -> str:
    """Returns the state of the call that belongs to the message THE_SCOPE/order-7."""
    arguments = f"NULL, gen_random_uuid(), 0, NULL, NULL, '{request_hash}', 'THE_SCOPE', 'order-7'"
    return json.loads(database.one(f"SELECT lambda_inbox.begin_call('payments', 'charge', {arguments})"))["state"]


def rows(database: Database, consumer: str = "payments") -> list[dict[str, object]]:
    """Returns every column that a copy must keep."""
    columns = "to_jsonb(c) - 'consumer' - 'attempt'"
    return database.one(
        f"SELECT jsonb_agg({columns} ORDER BY id) FROM lambda_inbox.inbox_call c WHERE consumer = '{consumer}' AND name <> ''"
    )


def load_version_32(database: Database) -> None:
    dump = (ROOT / "crates/lambda-inbox/tests/formats/32.sql").read_text(encoding="utf-8")
    database.connection.execute(f"DROP SCHEMA lambda_inbox CASCADE; {dump} RESET ALL")


def record_call_with_id() -> str:
    return marked("restore-record-call").replace("'charge', NULL", "'charge', 'order-7'")


class Runbooks(unittest.TestCase):
    def setUp(self) -> None:
        self.database = self.new_database()
        self.database.one("SELECT lambda_inbox.end_call('payments', 'charge', 'paid', gen_random_uuid(), 'ch-1', 'text', 'north')")
        begin(self.database, "payments", "lost")

    def new_database(self) -> Database:
        database = Database()
        self.addCleanup(database.drop)
        return database

    def assert_has_the_calls(self, database: Database, consumer: str) -> None:
        self.assertEqual(
            begin(database, consumer, "paid"), {"state": "done", "result": "ch-1", "kind": "text", "attempt": ANY, "has_caught_up": None}
        )
        self.assertEqual(database.one(f"SELECT scope FROM lambda_inbox.inbox_call WHERE (consumer, id) = ('{consumer}', 'paid')"), "north")
        self.assertEqual(begin(database, consumer, "lost")["state"], "unknown")

    def test_a_new_name_gets_the_calls_and_resolves_them_separately(self) -> None:
        for _ in range(2):
            self.database.connection.execute(marked("rename-copy-calls"))
        self.assert_has_the_calls(self.database, "billing")
        self.database.one(f"SELECT lambda_inbox.resolve_call('{begin(self.database, 'billing', 'lost')['attempt']}', true, 'ch-2', 'text')")
        self.assertEqual(
            begin(self.database, "billing", "lost"),
            {"state": "done", "result": "ch-2", "kind": "text", "attempt": ANY, "has_caught_up": None},
        )
        self.assert_has_the_calls(self.database, "payments")

    def copy_calls_to(self, restored: Database) -> None:
        psql = find_program("psql", f"{os.environ.get('POSTGRES_BIN')}/psql")
        with tempfile.TemporaryDirectory() as folder:
            for database, script in (self.database, marked("restore-export-calls")), (restored, marked("restore-load-calls")):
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

    def test_a_rename_and_a_restore_keep_every_column(self) -> None:
        restored = self.new_database()
        begin_request(restored, "before the backup")
        begin_request(self.database, "after the backup")
        self.database.connection.execute(
            "SELECT lambda_inbox.end_call('payments', 'charge', 'odd', gen_random_uuid(), %s, 'text', 'north', 'a', 'north', '7', true)",
            ['\t"ü\\n\n'.encode()],
        )
        self.database.connection.execute("UPDATE lambda_inbox.inbox_call SET has_written = true")
        self.copy_calls_to(restored)
        self.assertEqual(rows(restored), rows(self.database))
        self.database.connection.execute(marked("rename-copy-calls"))
        self.assertEqual(rows(self.database, "billing"), rows(self.database))

    def test_a_restore_copies_the_calls_of_schema_version_32(self) -> None:
        restored = self.new_database()
        load_version_32(self.database)
        consumer = self.database.one("SELECT consumer FROM lambda_inbox.inbox_call")
        self.copy_calls_to(restored)
        added = {"request_hash": None, "message_source": None, "message_id": None, "has_written": False}
        added |= dict.fromkeys(["reached_by", "may_skip", "block_reason", "linked_id"])
        self.assertEqual(rows(restored, consumer), [row | added for row in rows(self.database, consumer)])

    def test_a_subscriber_gets_the_columns_that_a_migration_adds(self) -> None:
        columns = """SELECT array_agg(concat_ws(' ', column_name, data_type, collation_name, is_nullable, column_default)
            ORDER BY table_name, ordinal_position) FROM information_schema.columns WHERE table_name IN ('inbox_call', 'inbox_failure')"""
        subscriber = self.new_database()
        load_version_32(subscriber)
        psql = find_program("psql", f"{os.environ.get('POSTGRES_BIN')}/psql")
        variables = os.environ | {"SUBSCRIBER_URL": subscriber.url, "PATH": f"{os.path.dirname(psql)}:{os.environ['PATH']}"}
        for block in marked("subscriber-call-columns"), marked("subscriber-retry-columns"):
            subprocess.run(["bash", "-ec", block], env=variables, check=True, stdout=subprocess.DEVNULL)
        self.assertEqual(subscriber.one(columns), self.database.one(columns))
        subscriber.connection.execute(MIGRATION)
        self.assertEqual(subscriber.one(columns), self.database.one(columns))

    def test_a_call_with_the_default_id_is_recorded_and_deleted_by_hand(self) -> None:
        self.database.connection.execute(marked("restore-record-call"))
        self.assertEqual(begin_request(self.database, "any"), "done")
        id = self.database.one("SELECT id FROM lambda_inbox.calls_of_message('order-7', 1)")
        self.database.connection.execute(marked("reprocess-delete-call").replace("THE_CALL_ID", id))
        self.assertEqual(begin_request(self.database, "any"), "call")

    def test_a_call_that_a_restore_lost_is_recorded_by_hand(self) -> None:
        self.database.connection.execute(record_call_with_id())
        self.assertTrue(self.database.one("SELECT lambda_inbox.has_earlier_calls('payments', 'THE_SCOPE', 'order-7')"))
        self.assertEqual(
            begin(self.database, "payments", "order-7"),
            {"state": "done", "result": "THE_RESULT", "kind": "text", "attempt": ANY, "has_caught_up": None},
        )

    def test_a_long_result_is_recorded_by_hand(self) -> None:
        result = json.dumps("line\n" * 200)
        self.database.connection.execute(record_call_with_id().replace("THE_RESULT", result))
        self.assertEqual(begin(self.database, "payments", "order-7")["result"], result)

    def test_reprocessing_deletes_only_the_chosen_call(self) -> None:
        for consumer, name in ("payments", "charge"), ("payments", "mail"), ("billing", "charge"):
            self.database.one(f"SELECT lambda_inbox.end_call('{consumer}', '{name}', 'order-7', gen_random_uuid(), 'ok')")
        deleted = self.database.connection.execute(marked("reprocess-delete-call").replace("THE_CALL_ID", "order-7"))
        self.assertEqual(deleted.rowcount, 1)
        self.assertEqual(begin(self.database, "payments", "order-7")["state"], "call")

    def test_the_tenant_is_added_to_the_id_without_repeating_a_call(self) -> None:
        def state(tenant: str, id: str) -> str:
            sql = f"SELECT lambda_inbox.begin_call('shipping', 'label', '{id}', gen_random_uuid(), 0, NULL, {tenant})"
            return json.loads(self.database.one(sql))["state"]

        self.assertEqual([state("'north'", "7"), state("'south'", "7"), state("NULL", "8")], ["call", "other_scope", "call"])
        change = marked("calls-add-tenant")
        with self.assertRaisesRegex(psycopg.Error, "no scope"):
            self.database.connection.execute(change)
        self.database.connection.execute("UPDATE lambda_inbox.inbox_call SET scope = 'south' WHERE id = '8'")
        self.database.connection.execute(change)
        with self.assertRaisesRegex(psycopg.Error, "already"):
            self.database.connection.execute(change)
        self.assertEqual(
            [state("'north'", "north/7"), state("'south'", "south/8"), state("'south'", "south/7")], ["unknown", "unknown", "call"]
        )

    def test_the_tenant_is_also_added_to_an_id_that_a_call_has_gained(self) -> None:
        def state(id: str) -> str:
            with psycopg.connect(self.database.url) as message:
                [run] = message.execute("SELECT pg_current_xact_id()::text").fetchone()
                values = f"'shipping', 'label', {id}, gen_random_uuid(), 0, NULL, 'north', 'a', 'north', 'm-1', '{run}'"
                return json.loads(self.database.one(f"SELECT lambda_inbox.begin_call({values})"))["state"]

        self.assertEqual([state("NULL"), state("'7'")], ["call", "unknown"])
        self.database.connection.execute(marked("calls-add-tenant"))
        self.assertEqual(state("'north/7'"), "unknown")

    def test_a_tenants_role_publishes_a_message_again_but_cannot_read_it(self) -> None:
        role, connection = f"tenant_{uuid.uuid4().hex}", self.database.connection
        publish = "SELECT lambda_inbox.publish('arn:aws:sqs:eu-west-1:111122223333:labels.fifo', 'label', '{}', 'g')"
        cause = 'SET LOCAL inbox.cause = \'["shipping", "north", "7", "00"]\'; SET LOCAL inbox.published = \'{}\''
        with connection.transaction(force_rollback=True):
            connection.execute(f"CREATE ROLE {role}; GRANT {role} TO CURRENT_USER")
            connection.execute(marked("tenant-grants").replace("tenant_role", role))
            for _ in range(2):
                connection.execute(f"UPDATE lambda_inbox.outbox SET status = 'sent', done_at = now(); {cause}")
                connection.execute(f"SET LOCAL ROLE {role}; {publish}; RESET ROLE")
            self.assertEqual(connection.execute("SELECT status FROM lambda_inbox.outbox").fetchall(), [("waiting",)])
            with self.assertRaises(psycopg.errors.InsufficientPrivilege):
                connection.execute(f"SET LOCAL ROLE {role}; TABLE lambda_inbox.outbox")
