"""In a database of each release, the packages take duplicates for duplicates."""

import json
import tempfile
import unittest

from support import ROOT, TESTS, Consumer, Database, record
from support.commands import command

PACKAGES = [("node", "pg"), ("python", "psycopg")]
FORMATS = ROOT / "crates/lambda-inbox/tests/formats"
# The release has booked all but the last.
BOOKED = json.loads((FORMATS / "event.json").read_text(encoding="utf-8"))["Records"][:-1]
SOURCES = json.loads((FORMATS / "sources.json").read_text(encoding="utf-8"))
# Of each event, the release has processed the first record and stored the other two.
STORED = json.loads((FORMATS / "stored.json").read_text(encoding="utf-8"))
# Each language has stored three results, and left one call unknown.
CALLS = [message for event in json.loads((FORMATS / "calls.json").read_bytes()) for message in event["Records"]]
# Each language has stored a long text and a long JSON value.
RESULTS = [message for event in json.loads((FORMATS / "results.json").read_bytes()) for message in event["Records"]]
NAMES = "activemq:orders dynamodb:orders kafka:node kafka:orders kafka:python kinesis:orders rabbitmq:orders"
# A record whose invocation has died runs alone.
WAKE = [{"lambdaInbox": "parked", "source": it} for it in NAMES.split()] * 2


class Formats(unittest.TestCase):
    def test_old_and_new_duplicates_are_done_and_have_no_effect(self) -> None:
        dumps = sorted(FORMATS.glob("*.sql"))
        self.assertTrue(dumps)
        attributes = [None, "payment-id"]
        for dump in dumps:
            database = Database(dump)
            self.addCleanup(database.drop)
            for language, client in PACKAGES:
                for attribute in attributes:
                    with self.subTest(dump.name, language=language, attribute=attribute):
                        database.connection.execute("UPDATE account SET balance = 0")
                        consumer = Consumer(language, client, database.url, {"attribute": attribute})
                        self.addCleanup(consumer.stop)
                        new = record(attributes={"payment-id": language})
                        self.assertEqual(consumer.deliver([*BOOKED, new, new]), [], consumer.logged())
                        self.assertEqual(database.one("SELECT balance FROM account"), 1)

    def test_each_record_that_version_10_has_kept_runs_once(self) -> None:
        self.each_record_runs_once("10.sql", [])

    def test_each_record_that_version_18_has_kept_runs_once(self) -> None:
        self.each_record_runs_once("18.sql", STORED)

    def test_each_record_that_version_23_has_kept_runs_once(self) -> None:
        self.each_record_runs_once("23.sql", STORED)

    def test_each_record_that_version_24_has_kept_runs_once(self) -> None:
        self.each_record_runs_once("24.sql", STORED)

    def test_each_record_that_version_25_has_kept_runs_once(self) -> None:
        self.each_record_runs_once("25.sql", STORED)

    def test_each_record_that_version_26_has_kept_runs_once(self) -> None:
        self.each_record_runs_once("26.sql", STORED)

    def test_each_record_that_version_27_has_kept_runs_once(self) -> None:
        self.each_record_runs_once("27.sql", STORED)

    def test_each_record_that_version_28_has_kept_runs_once(self) -> None:
        self.each_record_runs_once("28.sql", STORED)

    def test_each_record_that_version_32_has_kept_runs_once(self) -> None:
        self.each_record_runs_once("32.sql", STORED)

    def test_each_record_that_version_35_has_kept_runs_once(self) -> None:
        self.each_record_runs_once("35.sql", STORED)

    def test_each_record_that_version_40_has_kept_runs_once(self) -> None:
        self.each_record_runs_once("40.sql", STORED)

    def each_record_runs_once(self, dump: str, stored_events: list[dict]) -> None:
        stored = 2 * len(stored_events)
        for language, client in PACKAGES:
            with self.subTest(language):
                database = Database(FORMATS / dump)
                self.addCleanup(database.drop)
                consumer = Consumer(language, client, database.url)
                self.addCleanup(consumer.stop)
                self.assertEqual(self.booked_after(WAKE, consumer, database), stored + 2, "the stored, due and running records")
                self.assertEqual(self.booked_after(SOURCES, consumer, database), stored + 3, "also the failing one")
                database.connection.execute("UPDATE lambda_inbox.inbox_parked SET status = 'due'")
                self.assertEqual(self.booked_after(WAKE, consumer, database), stored + 10, "also the parked ones")
                self.assertEqual(self.booked_after(SOURCES + stored_events, consumer, database), stored + 10)
                self.assertEqual(database.one("SELECT count(*) FROM lambda_inbox.inbox_parked"), 0)

    def test_a_reader_that_version_10_has_noted_is_named_to_the_next(self) -> None:
        for language, client in PACKAGES:
            with self.subTest(language):
                database = Database(FORMATS / "10.sql")
                self.addCleanup(database.drop)
                database.connection.execute("UPDATE lambda_inbox.inbox_reader SET last_seen = now()")
                consumer = Consumer(language, client, database.url, function="receipts")
                self.addCleanup(consumer.stop)
                self.assertEqual(consumer.deliver([record()]), [])
                self.assertIn("till reads arn:", consumer.logged())

    def test_the_results_of_version_26_are_replayed_and_its_unknown_calls_are_not_repeated(self) -> None:
        self.results_are_replayed_and_unknown_calls_are_not_repeated("26.sql")

    def test_the_results_of_version_27_are_replayed_and_its_unknown_calls_are_not_repeated(self) -> None:
        self.results_are_replayed_and_unknown_calls_are_not_repeated("27.sql")

    def test_the_results_of_version_28_are_replayed_and_its_unknown_calls_are_not_repeated(self) -> None:
        self.results_are_replayed_and_unknown_calls_are_not_repeated("28.sql")

    def test_the_results_of_version_32_are_replayed_and_its_unknown_calls_are_not_repeated(self) -> None:
        self.results_are_replayed_and_unknown_calls_are_not_repeated("32.sql")

    def test_the_results_of_version_35_are_replayed_and_its_unknown_calls_are_not_repeated(self) -> None:
        self.results_are_replayed_and_unknown_calls_are_not_repeated("35.sql")

    def test_the_results_of_version_40_are_replayed_and_its_unknown_calls_are_not_repeated(self) -> None:
        self.results_are_replayed_and_unknown_calls_are_not_repeated("40.sql")

    def results_are_replayed_and_unknown_calls_are_not_repeated(self, dump: str) -> None:
        orders = [json.loads(message["body"]) for message in CALLS]
        results = [(order["id"], order["result"]) for order in orders if order["result"] is not None]
        for language, client in PACKAGES:
            with self.subTest(language), tempfile.NamedTemporaryFile("w") as event:
                database = Database(FORMATS / dump)
                self.addCleanup(database.drop)
                database.connection.execute("CREATE TABLE charge (id text, result text)")
                print(json.dumps({"Records": CALLS}), file=event, flush=True)
                for charges in [], results:
                    ran = command(
                        client, "invoke", event.name, "--handler", "cashier.handler", cwd=TESTS / language, DATABASE_URL=database.url
                    )
                    self.assertNotIn("calling the card service", ran.stdout + ran.stderr)
                    self.assertEqual(ran.stdout.count("-4: poison"), 3, ran.stdout + ran.stderr)
                    self.assertCountEqual(database.connection.execute("TABLE charge"), charges)
                    # Without their keys, the messages reach the handler.
                    database.connection.execute("TRUNCATE lambda_inbox.inbox")
                self.assertEqual(database.one("SELECT count(*) FROM lambda_inbox.unknown_calls() WHERE started_at < '2025-01-01'"), 3)

    def test_the_long_results_of_version_27_are_replayed(self) -> None:
        self.long_results_are_replayed("27.sql")

    def test_the_long_results_of_version_28_are_replayed(self) -> None:
        self.long_results_are_replayed("28.sql")

    def test_the_long_results_of_version_32_are_replayed(self) -> None:
        self.long_results_are_replayed("32.sql")

    def test_the_long_results_of_version_35_are_replayed(self) -> None:
        self.long_results_are_replayed("35.sql")

    def test_the_long_results_of_version_40_are_replayed(self) -> None:
        self.long_results_are_replayed("40.sql")

    def long_results_are_replayed(self, dump: str) -> None:
        orders = [json.loads(message["body"]) for message in RESULTS]
        results = [(order["id"], ([order["result"]] if order["json"] else order["result"]) * order["times"]) for order in orders]
        for language, client in PACKAGES:
            with self.subTest(language), tempfile.NamedTemporaryFile("w") as event:
                database = Database(FORMATS / dump)
                self.addCleanup(database.drop)
                # Without their keys, the messages reach the handler.
                database.connection.execute("CREATE TABLE charge (id text, result jsonb); TRUNCATE lambda_inbox.inbox")
                print(json.dumps({"Records": RESULTS}), file=event, flush=True)
                ran = command(client, "invoke", event.name, "--handler", "cashier.reports", cwd=TESTS / language, DATABASE_URL=database.url)
                self.assertNotIn("calling the credit bureau", ran.stdout + ran.stderr)
                self.assertCountEqual(database.connection.execute("TABLE charge"), results, ran.stdout + ran.stderr)

    def booked_after(self, events: list[dict], consumer: Consumer, database: Database) -> int:
        for event in events:
            self.assertEqual(consumer.invoke(event), {"batchItemFailures": []}, consumer.logged())
        return database.one("SELECT balance FROM account")
