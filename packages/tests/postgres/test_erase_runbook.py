"""The runbook's SQL erases a person's data and uninstalls the inbox. It runs unedited, as an owner who is not a superuser."""

import base64
import json
import os
import re
import subprocess
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

import psycopg
from support import ROOT, TESTS, find_program, record
from support.cluster import Cluster
from support.commands import PATHS, command
from support.create_inbox import Function
from support.manual import marked

FIND, ERASE = marked("erase-search"), marked("erase-delete")
DROP_SCHEMA, DROP_ROLES = marked("remove-schema"), marked("remove-roles")
ROLES = [(ROOT / f"crates/lambda-inbox-store/roles/{name}.sql").read_text(encoding="utf-8") for name in ("consumer", "prune")]
QUEUE = "arn:aws:sqs:eu-central-1:111122223333:receipts"
PLACEHOLDER = {"id": "erased", "reference": "erased", "status": "erased"}
CALLERS = {
    "node": ["node", TESTS / "record/caller.js", ROOT / "packages/node"],
    "python": [sys.executable, TESTS / "record/caller.py"],
}


class Runbook(unittest.TestCase):
    """Roles belong to the whole server, so these tests have their own."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster()
        cls.addClassCleanup(cls.cluster.close)
        cls.cluster.start()
        cls.cluster.primary.execute("CREATE ROLE shop LOGIN CREATEROLE")
        cls.url = cls.cluster.primary_url.replace("postgres@", "shop@").removesuffix("postgres") + "shop"

    def setUp(self):
        self.cluster.primary.execute("CREATE DATABASE shop OWNER shop")
        self.addCleanup(self.cluster.primary.execute, "DROP DATABASE shop WITH (FORCE)")
        self.owner = psycopg.connect(self.url, autocommit=True)
        self.addCleanup(self.owner.close)
        migrated = command("psycopg", "migrate", DATABASE_URL=self.url)
        self.assertEqual(migrated.returncode, 0, migrated.stderr)

    def psql(self, script):
        """Like an interactive session, it continues after an error. Returns the rows and the errors."""
        psql = find_program("psql", f"{os.environ.get('POSTGRES_BIN')}/psql")
        ran = subprocess.run([psql, "-XqAt", self.url], input=script, text=True, capture_output=True, check=True)
        return ran.stdout, re.findall("ERROR: +(.*)", ran.stderr)

    def column(self, sql):
        return [value for (value,) in self.owner.execute(sql)]

    def deliver(self, language, message):
        variables = os.environ | PATHS | {"DATABASE_URL": self.url}
        event = json.dumps({"Records": [message]}) + "\n"
        ran = subprocess.run(CALLERS[language], input=event, env=variables, text=True, capture_output=True, check=True)
        return next(json.loads(line) for line in ran.stdout.splitlines() if line.startswith('{"delivered"'))

    def test_after_erasing_a_resend_repeats_no_effect_and_no_call(self):
        def order(answer):
            return record(json.dumps({"name": "charge", "id": "order-7", "answer": answer, "options": {"json": True}}))

        first = order({"id": "ch-1", "holder": "Ada Lovelace"})
        self.assertEqual(self.deliver("python", first)["value"]["holder"], "Ada Lovelace")
        self.assertEqual(self.psql(FIND + ERASE)[1], [])
        for language in CALLERS:
            self.assertEqual(self.deliver(language, first)["delivered"], "duplicate")
            again = self.deliver(language, order({"id": "repeated"}))
            self.assertEqual((again["delivered"], again.get("value")), ("processed", PLACEHOLDER), again)

    def test_erasing_keeps_other_peoples_rows_and_unfinished_work(self):
        for id, result in ("order-7", "Ada"), ("order-1", "ADA+shop@example.com"), ("order-70", "Bob"):
            self.owner.execute("SELECT lambda_inbox.end_call('payments', 'charge', %s, gen_random_uuid(), %s)", [id, result.encode()])
        self.owner.execute("SELECT lambda_inbox.begin_call('other', 'charge', 'order-7', gen_random_uuid(), 0, NULL)")
        for body in "sent to ada+shop@example.com", "sent to bob@example.com", "waits for ada+shop@example.com":
            self.owner.execute("SELECT lambda_inbox.publish(%s, %s)", [QUEUE, body])
        self.owner.execute("""
            UPDATE lambda_inbox.outbox SET status = 'sent', done_at = now() WHERE body LIKE 'sent%';
            INSERT INTO lambda_inbox.inbox_failure (consumer, message_id, outcome, error, receive_count)
            VALUES ('payments', 'm-1', 'failed', 'no ada+shop@example.com', 1), ('payments', 'order-7', 'failed', 'Ada', 1),
                ('payments', 'm-2', 'failed', 'no bob@example.com', 1);
            SELECT lambda_inbox.log_failed_attempt('payments', 'sqs', 'm-3', 'm-3', 'failed', NULL, 'no stock', 1, 'order-7')""")

        found, errors = self.psql(FIND + ERASE)
        self.assertEqual(errors, [])
        self.assertIn("waits for ada", found)
        self.assertNotRegex(found, "(?i)bob")
        erased = json.dumps(PLACEHOLDER)
        self.assertCountEqual(self.column("SELECT result FROM lambda_inbox.inbox_call"), [erased, erased, "Bob", None])
        self.assertCountEqual(
            self.column("SELECT body FROM lambda_inbox.outbox"), ["sent to bob@example.com", "waits for ada+shop@example.com"]
        )
        self.assertEqual(self.column("SELECT error FROM lambda_inbox.inbox_failure"), ["no bob@example.com"])

    def test_erasing_finds_a_call_by_its_message_and_removes_that_key(self):
        end_call = "SELECT lambda_inbox.end_call('payments', 'charge', %s, gen_random_uuid(), 'ch', message_source => %s, message_id => %s)"
        for call in ("1", "user", "ada+shop@example.com"), ("2", "ada+shop@example.com", "5"), ("3", "user", "bob@example.com"):
            self.owner.execute(end_call, call)
        found, errors = self.psql(FIND + ERASE)
        self.assertEqual((errors, found.count("ada+shop")), ([], 2))
        self.assertEqual(self.psql(FIND), ("", []))
        self.assertEqual(self.column("SELECT message_id FROM lambda_inbox.inbox_call WHERE result = 'ch'"), ["bob@example.com"])

    def test_the_search_matches_whole_identifiers_only(self):
        hers = ['{"order":"order-7"}', "to ada+shop@example.com.", r'"Dear\nada+shop@example.com"', "orders/order-7/items"]
        others = ["reorder-7", "pre-order-7", "order-7-2", "n.ada+shop@example.com", "ada+shop@example.com.au", "adaashop@example-com"]
        hers += [r"To:\r\tada+shop@example.com", r"\u0027ada\u002bshop\u0040example.com\u0027", r"\u201corder-7\u201d", r"\u000border-7"]
        hers += [json.dumps(r'{"to":"Ada\tada\u002Bshop@example.com"}'), r"C:\users\order-7\u", r"\ud83d\u0000order-7"]
        others += [r"n\u002Bada\u002Bshop@example.com", r"pre\u002Dorder-7", r"\u00 \+1234 \U1 \\"]
        for id, result in enumerate(hers + others):
            self.owner.execute("SELECT lambda_inbox.end_call('payments', 'charge', %s, gen_random_uuid(), %s)", [str(id), result.encode()])
        self.assertEqual(self.psql(FIND + ERASE)[1], [])
        self.assertCountEqual(self.column("SELECT result FROM lambda_inbox.inbox_call WHERE result !~ 'erased'"), others)

    def test_the_search_finds_the_records_that_a_consumer_has_parked(self):
        for language, client in ("node", "pg"), ("python", "psycopg"):
            consumer = Function(language, client, self)
            self.addCleanup(consumer.stop)
            for offset, customer in enumerate(["ada+shop@example.com", "bob@example.com"]):
                value = base64.b64encode(json.dumps({"does": "is poison", "customer": customer}).encode()).decode()
                message = {"topic": language, "partition": 0, "offset": offset, "timestamp": 1, "key": "AAE=", "value": value}
                consumer.invoke({"eventSource": "aws:kafka", "records": {f"{language}-0": [message]}})
        self.assertEqual(self.column("SELECT count(*) FROM lambda_inbox.inbox_parked"), [4])
        found, errors = self.psql(FIND)
        self.assertEqual(errors, [])
        hers = self.column("SELECT id::text FROM lambda_inbox.inbox_parked WHERE message_id LIKE '0:0:%'")
        self.assertCountEqual(re.findall(r"(?m)^(.*?)\|.*ada\+shop", found), hers)
        self.assertNotIn("bob", found)
        self.assertEqual(self.psql(DROP_SCHEMA)[1], ["records are parked"])

    def test_the_search_finds_a_parked_record_by_any_of_its_headers(self):
        for language, client in ("node", "pg"), ("python", "psycopg"):
            consumer = Function(language, client, self)
            self.addCleanup(consumer.stop)
            value = base64.b64encode(b'{"does": "is poison"}').decode()
            for offset, sender in enumerate(["\u00abada+shop@example.com\u00bb", "bob@example.com"]):
                headers = [{"trace}": [0, -1, 7]}, {"from": list(sender.encode())}]
                message = {"topic": language, "partition": 0, "offset": offset, "timestamp": 1, "value": value, "headers": headers}
                consumer.invoke({"eventSource": "aws:kafka", "records": {f"{language}-0": [message]}})
        found, errors = self.psql(FIND)
        self.assertEqual((errors, found.count("ada+shop"), found.count("bob")), ([], 2, 0))

    def test_uninstalling_leaves_only_the_users_objects(self):
        for script in ROLES:
            self.owner.execute(script)
        self.owner.execute("""
            CREATE TABLE inbox (id int); CREATE FUNCTION publish() RETURNS int RETURN 1;
            CREATE TABLE payment (id int); GRANT SELECT ON payment TO lambda_inbox_consumer;
            CREATE TABLE receipt (id int); GRANT CREATE ON SCHEMA public TO lambda_inbox_consumer""")
        with psycopg.connect(self.cluster.primary_url, dbname="shop") as superuser:
            superuser.execute("ALTER TABLE receipt OWNER TO lambda_inbox_consumer")

        self.assertEqual(self.psql(DROP_SCHEMA + DROP_ROLES)[1], [])
        self.assertEqual(self.column("SELECT to_regnamespace('lambda_inbox')"), [None])
        self.assertEqual(self.column("SELECT rolname FROM pg_roles WHERE starts_with(rolname, 'lambda_inbox')"), [])
        self.assertCountEqual(self.column("SELECT tablename FROM pg_tables WHERE tableowner = 'shop'"), ["inbox", "payment", "receipt"])
        self.assertEqual(self.column("SELECT publish()"), [1])

    def test_uninstalling_changes_nothing_if_it_would_drop_a_users_object(self):
        for kind, name, definition in [
            ("VIEW", "processed", "AS TABLE lambda_inbox.inbox"),
            ("TABLE", "shipment", "(message uuid REFERENCES lambda_inbox.outbox)"),
            ("TABLE", "orders", "(id text DEFAULT lambda_inbox.stored_id(''))"),
            ("TABLE", "lambda_inbox.notes", "()"),
            ("FUNCTION", "lambda_inbox.report", "() RETURNS int RETURN 1"),
        ]:
            with self.subTest(name):
                self.owner.execute(f"CREATE {kind} {name} {definition}")
                self.assertIn("other objects depend on", self.psql(DROP_SCHEMA)[1][0])
                self.owner.execute(f"DROP {kind} {name}; TABLE lambda_inbox.inbox; SELECT lambda_inbox.flush()")

    def test_uninstalling_changes_nothing_while_the_outbox_is_in_use(self):
        self.owner.execute(
            f"CREATE FUNCTION notify() RETURNS void LANGUAGE plpgsql AS $$BEGIN PERFORM lambda_inbox.publish('{QUEUE}', 'x'); END$$"
        )
        self.assertEqual(self.psql(DROP_SCHEMA)[1], ["one of your functions uses the schema"])
        self.owner.execute("SELECT notify(); DROP FUNCTION notify")
        self.assertEqual(self.psql(DROP_SCHEMA)[1], ["the outbox has unsent messages"])

    def test_uninstalling_finds_a_function_however_it_names_the_schema(self):
        for ending in (
            "AS 'SELECT \"lambda_inbox\".flush()'",
            "AS 'SELECT LAMBDA_INBOX . flush()'",
            "SET search_path = lambda_inbox AS 'SELECT flush()'",
        ):
            with self.subTest(ending):
                self.owner.execute(f"CREATE OR REPLACE FUNCTION uses() RETURNS void LANGUAGE sql {ending}")
                self.assertEqual(self.psql(DROP_SCHEMA)[1], ["one of your functions uses the schema"])

    def test_uninstalling_sees_what_commits_while_it_waits_whatever_the_sessions_settings(self):
        self.owner.execute("ALTER DATABASE shop SET default_transaction_isolation = 'repeatable read'")
        is_waiting = "SELECT EXISTS (SELECT FROM pg_locks WHERE NOT granted)"
        for write, error in [
            ("begin_call('payments', 'charge', 'order-1', gen_random_uuid(), 0, NULL)", "calls have an unknown outcome"),
            (f"publish('{QUEUE}', 'late')", "the outbox has unsent messages"),
        ]:
            with self.subTest(error), ThreadPoolExecutor() as threads:
                with self.owner.transaction():
                    self.owner.execute(f"SELECT lambda_inbox.{write}")
                    uninstall = threads.submit(self.psql, "SET plpgsql.check_asserts = off;" + DROP_SCHEMA)
                    while not uninstall.done() and self.column(is_waiting) == [False]:
                        time.sleep(0.01)
                self.assertEqual(uninstall.result()[1], [error])

    def test_a_role_that_another_database_uses_keeps_its_privileges(self):
        for script in ROLES:
            self.owner.execute(script)
        self.cluster.primary.execute("CREATE TABLE shared (); GRANT SELECT ON shared TO lambda_inbox_consumer")
        self.addCleanup(self.psql, DROP_ROLES)
        self.addCleanup(self.cluster.primary.execute, "DROP TABLE shared")

        errors = self.psql("\\set ON_ERROR_ROLLBACK on\n" + DROP_ROLES)[1]
        self.assertIn("cannot be dropped", errors[0])
        self.assertEqual(self.column("SELECT has_schema_privilege('lambda_inbox_consumer', 'lambda_inbox', 'USAGE')"), [True])

    def test_every_released_format_can_be_uninstalled(self):
        for dump in sorted((ROOT / "crates/lambda-inbox/tests/formats").glob("*.sql")):
            with self.subTest(dump.name):
                self.owner.execute("DROP SCHEMA IF EXISTS lambda_inbox CASCADE")
                self.owner.execute(dump.read_text(encoding="utf-8") + "RESET ALL")
                self.assertEqual(command("psycopg", "migrate", DATABASE_URL=self.url).returncode, 0)
                self.owner.execute("TRUNCATE lambda_inbox.outbox, lambda_inbox.inbox_parked, lambda_inbox.inbox_call")
                self.assertEqual(self.psql(DROP_SCHEMA)[1], [])
