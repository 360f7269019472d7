"""Both packages find the same key for each record of inputs.json, and no record harms its neighbours.

An input has message `attributes`, other `fields` of the record, and the attribute that the consumer takes keys `by`. Its `key`
is what the inbox must store, or null if the message must go back. Its MessageId is "odd"."""

import json
import unittest

from support import HERE, Consumer, Database, record

PACKAGES = [("node", "pg"), ("python", "psycopg")]
INPUTS = json.loads((HERE / "inputs.json").read_text(encoding="utf-8"))
NIL = "00000000-0000-0000-0000-000000000000"


class Inputs(unittest.TestCase):
    def setUp(self) -> None:
        self.database = Database()
        self.addCleanup(self.database.drop)
        self.run_sql = self.database.connection.execute

    def start(self, package: tuple[str, str], attribute: str | None) -> Consumer:
        consumer = Consumer(*package, self.database.url, {"attribute": attribute})
        self.addCleanup(consumer.stop)
        return consumer

    def test_each_input_has_its_key_or_goes_back_alone(self) -> None:
        for package in PACKAGES:
            consumers = {by: self.start(package, by) for by in (None, "ref")}
            for case in INPUTS:
                with self.subTest(case["name"], package=package):
                    self.run_sql("DELETE FROM lambda_inbox.inbox; UPDATE account SET balance = 0")
                    consumer, key = consumers[case.get("by")], case["key"]
                    odd = record(attributes=case.get("attributes")) | {"messageId": "odd"} | case.get("fields", {})
                    good = record(attributes={"ref": "good"}) | {"messageId": "good"}
                    for _ in range(2):
                        self.assertEqual(consumer.deliver([odd, good]), [] if key else [odd["messageId"]], consumer.logged())
                    keys = self.run_sql("SELECT source, message_id FROM lambda_inbox.inbox WHERE message_id <> 'good'")
                    self.assertEqual(keys.fetchall(), [tuple(key)] if key else [])
                    self.assertEqual(self.database.one("SELECT balance FROM account"), 2 if key else 1)

    def test_a_stored_all_zero_id_counts_for_its_own_message_only(self) -> None:
        booked = record(attributes={"ref": NIL})
        redriven = record(attributes={"ref": NIL, "inbox-redrive": f"v1;{booked['messageId']};1"})
        self.run_sql(
            "INSERT INTO lambda_inbox.inbox (consumer, source, message_id, transport_message_id, fingerprint) "
            "VALUES ('payments', 'ref', %s, %s, '')",
            [NIL, booked["messageId"]],
        )
        for count, package in enumerate(PACKAGES, 1):
            consumer = self.start(package, "ref")
            self.assertEqual(consumer.deliver([booked, redriven, record(attributes={"ref": NIL})]), [], consumer.logged())
            self.assertEqual(self.database.one("SELECT balance FROM account"), count, package)
            self.assertIn("all-zero UUID", consumer.logged())
