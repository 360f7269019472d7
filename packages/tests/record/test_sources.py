"""Both packages read the sources other than SQS in the same way, and store a record as the Rust library does."""

import json
import tempfile
import uuid
from pathlib import Path

from support import ROOT, conformance
from support.commands import command
from support.events import PLAIN, TIME, WAKE_UP, WithJournal, encode, kafka, kinesis, rabbitmq

CASES = conformance("kinesis", "dynamodb", "kafka", "rabbitmq", "activemq")


class Sources(WithJournal):
    def test_each_record_is_stored_in_one_form_under_one_id_and_runs_again_in_the_other_language(self):
        consumers = [self.start(*package) for package in PLAIN]
        for case in (case for case in CASES if any("parked" in it for it in case.get("records", []))):
            event, items, journals = case["event"], [it["parked"] for it in case["records"]], []
            for first, second in consumers, consumers[::-1]:
                with self.subTest(case["name"], first=first.process.args):
                    self.setUp()
                    self.refuse(*(it["id"] for it in items))
                    # One record of each group fails at a time, and we park it by hand.
                    while "error" in first.invoke(event):
                        parked = self.sql("UPDATE lambda_inbox.inbox_parked SET status = 'parked' WHERE status = 'failing'")
                        self.assertTrue(parked.rowcount, first.logged())
                    rows = {str(id): json.loads(record) for id, record in self.rows("id, record")}
                    self.assertEqual(rows, {it["row_id"]: it["parked"] for it in case["records"]})
                    self.refuse()
                    self.make_due()
                    self.succeeds(second, WAKE_UP)
                    self.succeeds(first, event)
                    keys = self.sql("SELECT source, message_id FROM lambda_inbox.inbox").fetchall()
                    self.assertCountEqual(keys, [(it["source"], it["id"]) for it in items])
                    self.assertEqual((len(self.booked()), self.rows()), (len(items), []))
                    journals.append(sorted(self.journal(), key=lambda seen: seen["messageId"]))
            self.assertEqual(journals[0], journals[1])

    def test_a_handler_sees_a_record_in_the_words_of_sqs(self):
        event = kafka(
            {"key": encode("a"), "value": encode("\ufeffé"), "headers": [{"type": [120]}, {"raw": [-1]}]},
            {"key": encode("a"), "value": None, "timestamp": 1000 * TIME},
            {"key": encode("a"), "value": encode(b"\xff")},
        )
        attributes = {"ApproximateReceiveCount": "1", "MessageGroupId": "a", "KafkaKey": encode("a")}
        usual = {"eventSource": "kafka", "eventSourceARN": "", "attributes": attributes | {"SentTimestamp": str(TIME)}}
        headers = {"type": {"dataType": "String", "stringValue": "x"}, "raw": {"dataType": "Binary", "binaryValue": "/w=="}}
        expected = [
            usual | {"messageId": f"2:0:{TIME}", "body": "\ufeffé", "bytes": "efbbbfc3a9", "messageAttributes": headers},
            usual | {"messageId": f"2:1:{TIME}000", "body": "null", "bytes": None, "messageAttributes": {}, "attributes": attributes},
            usual | {"messageId": f"2:2:{TIME}", "bytes": "ff", "messageAttributes": {}},
        ]
        for package in PLAIN:
            with self.subTest(package):
                self.setUp()
                self.succeeds(self.start(*package), event)
                self.assertEqual(self.journal(), expected)

    def test_a_header_can_be_the_key_also_as_the_bytes_of_a_uuid(self):
        id = uuid.UUID(bytes=bytes(range(200, 216)))
        event = kafka({"headers": [{"ref": list(id.bytes)}]}, {"headers": [{"ref": list(str(id).encode())}]}, {})
        for package in PLAIN:
            with self.subTest(package):
                self.setUp()
                self.succeeds(self.start(*package, {"attribute": "ref"}), event)
                self.assertEqual((self.booked(), self.rows()), ([f"2:0:{TIME}"], [(f"2:2:{TIME}", "parked", 1)]))

    def test_split_parts_and_a_message_without_an_id_are_parked_and_run_with_a_key_from_the_content(self):
        later = [kinesis(("k", "a", "2"), ("k", "a", "2")), rabbitmq(({}, "3"))]
        for first, second in PLAIN, PLAIN[::-1]:
            with self.subTest(second):
                self.setUp()
                before, after = self.start(*first), self.start(*second, {"key": {"id": "message", "withContent": True}})
                for event in kinesis(("k", "a", "0"), ("k", "a", "1")), *later:
                    self.succeeds(before, event)
                self.assertEqual(self.rows("status"), 3 * [("parked",)])
                self.make_due()
                self.succeeds(after, WAKE_UP | {"source": "rabbitmq:orders"})
                for event in WAKE_UP, *later:
                    self.succeeds(after, event)
                    self.assertEqual((sorted(seen["body"] for seen in self.journal()), self.rows()), (list("01223"), []))

    def test_node_books_nothing_under_a_rounded_header_also_after_a_retry(self):
        node = self.start(*PLAIN[0], {"attribute": "ref"})
        for event in rabbitmq(*(({"headers": {"ref": number}}, "{}") for number in (2**53 - 1, 2**60 + 1, 2**60 + 2))), WAKE_UP:
            self.succeeds(node, event)
            self.assertEqual((len(self.booked()), self.rows("status, strpos(reason, 'rounded') > 0")), (1, 2 * [("parked", True)]))
            self.make_due()

    def test_an_event_that_cannot_be_read_is_refused_as_a_whole(self):
        cases = [(case["event"], case["refused"]) for case in CASES if "refused" in case]
        for package in PLAIN:
            consumer = self.start(*package)
            for event, text in [*cases, ({"Records": [{"eventSource": "aws:s3"}]}, "not from SQS")]:
                with self.subTest(text, package=package):
                    self.fails(consumer, event, text)
        self.assertEqual(self.booked(), [])

    def test_invoke_takes_such_events(self):
        self.sql("UPDATE account SET balance = 0")
        good, bad = ({"messageId": "good"}, '{"account": 1, "amount": 5}'), ({"messageId": "bad"}, '{"account": 2, "amount": 5}')
        no_id = "it has no messageId; the producer must set one, or the function must take its key from a header, "
        no_id += 'the body or the content (see docs/guide/other-sources.md)'
        for driver, sample, error in ("pg", "node/cli/sample.js", "Error"), ("psycopg", "python/lambda_inbox/_cli/sample.py", "LookupError"):
            with self.subTest(driver), tempfile.TemporaryDirectory() as folder:
                self.setUp()
                Path(folder, "index" + Path(sample).suffix).write_text((ROOT / "packages" / sample).read_text())
                for event, code, printed in [
                    (rabbitmq(good, bad), 1, f"good: processed\nbad: failed: {error}: there is no such account\n"),
                    (rabbitmq(good, ({}, "")), 0, f"good: duplicate skipped\nwithout-id-1: parked: {no_id}\n"),
                    (WAKE_UP, 0, ""),
                ]:
                    Path(folder, "event.json").write_text(json.dumps(event))
                    ran = command(driver, "invoke", "event.json", cwd=folder, DATABASE_URL=self.database.url)
                    self.assertEqual((ran.returncode, ran.stdout), (code, printed), ran.stderr)
        self.assertEqual(self.database.one("SELECT balance FROM account"), -10)
