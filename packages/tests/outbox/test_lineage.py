"""The count by which Lambda stops a loop, in Python. node/transaction.test.js runs the same cases in Node."""

import json
import os
import sys
import unittest
from unittest.mock import patch

import psycopg
from support import ROOT, Database, record

sys.path.insert(0, str(ROOT / "packages/python"))
from lambda_inbox import create_inbox

CASES = json.loads((ROOT / "tests/conformance/traces/lineage.json").read_text())
QUEUE = "arn:aws:sqs:eu-central-1:111122223333:looping"


class Lineage(unittest.TestCase):
    def test_a_batch_of_one_forwards_the_raised_count(self) -> None:
        database = Database()
        self.addCleanup(database.drop)
        inbox = create_inbox("looping", lambda: psycopg.connect(database.url))

        def single(message, tx):
            inbox.publish(tx, QUEUE, "again")

        def bulk(messages, tx):
            for message in messages:
                inbox.publish(tx, QUEUE, "again", caused_by=message)

        for kind, handler in ("single", inbox.handler(single)), ("bulk", inbox.bulk_handler(bulk)):
            for case in CASES:
                with self.subTest(case["name"], handler=kind), patch.dict(os.environ, _X_AMZN_TRACE_ID=case["invocation"]):
                    records = [record("{}") for _ in range(case["batch_size"])]
                    for item in records:
                        if case["record"] is not None:
                            item["attributes"]["AWSTraceHeader"] = case["record"]
                    handler({"Records": records}, None)
                    rows = database.connection.execute("DELETE FROM lambda_inbox.outbox RETURNING trace").fetchall()
                    self.assertEqual(rows, [(case["published"],)] * case["batch_size"])
