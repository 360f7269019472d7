"""Earlier releases have computed these keys, fingerprints and IDs. Tables and other services keep them, so never change the values."""

import json
import tempfile
import unittest

from support import ROOT, TESTS, Database, record
from support.commands import command

SOURCES = json.loads((ROOT / "tests/conformance/stored/sources.json").read_bytes())
TOPIC = "arn:aws:sns:eu-central-1:111122223333:orders"
IDEMPOTENCY_KEY = "764d6f71-298c-5384-948c-57949bedbd5f"
FINGERPRINT = (
    "01f807be3d96c7620393be5237a96de0dc7a1b5d5cf4f4423cd0406ae96a76264dd9ec55171205496958ef03fe5a9f173bae33f220aa2e0745ea141ba06044cfda"
)
LASTING_ID = "fffff647-50f9-7a31-8624-4a1d2891116b"


def sqs(id, body, group=None):
    message = record(json.dumps(body), group, {"ref": f"r-{id}"}) | {"messageId": id}
    if group:
        message["attributes"]["MessageDeduplicationId"] = f"d-{id}"
    return {"Records": [message]}


class Cases:
    def setUp(self):
        self.database = Database()
        self.addCleanup(self.database.drop)
        self.execute = self.database.connection.execute

    def invoke(self, handler, event):
        with tempfile.NamedTemporaryFile("w") as file:
            print(json.dumps(event), file=file, flush=True)
            arguments = "invoke", file.name, "--handler", f"keyed.{handler}"
            ran = command(self.client, *arguments, cwd=TESTS / self.language, DATABASE_URL=self.database.url)
        return ran.stdout + ran.stderr

    def assert_stores(self, handler, event, source, id):
        self.execute("TRUNCATE lambda_inbox.inbox")
        printed = self.invoke(handler, event)
        self.assertEqual(self.execute("SELECT source, message_id FROM lambda_inbox.inbox").fetchall(), [(source, id)], printed)
        return printed

    def test_each_source_keeps_its_key(self):
        for case in SOURCES:
            self.assert_stores("by_source", case["event"], case["source"], case["id"])
            if case["ref"]:
                self.assert_stores("by_header", case["event"], "ref", case["ref"])

    def test_each_option_keeps_its_key(self):
        event = {"version": "0", "id": "e-1", "source": "shop", "detail-type": "Placed", "detail": {"id": "o-1", "kind": "placed"}}
        message = sqs("m-1", {"Type": "Notification", "MessageId": "n-1", "TopicArn": TOPIC, "Message": json.dumps(event)}, group="g")
        self.assert_stores("by_scope", message, "placed", "o-1")
        self.assert_stores("by_attribute", message, "refs", "r-m-1")
        self.assert_stores("by_sns", message, TOPIC, "n-1")
        self.assert_stores("by_event", message, "shop", "e-1")
        self.assert_stores("by_deduplication", message, "payments.fifo/g", "d-m-1")
        self.assert_stores("by_function", message, "own", "o-1+r-m-1")
        self.assertIn(IDEMPOTENCY_KEY, self.assert_stores("by_message", message, "sqs", "m-1"))

    def test_a_stored_fingerprint_tells_a_copy_from_another_body(self):
        self.assert_stores("comparing", sqs("m-1", {"id": "o-1", "amount": 1, "at": 1}), "/id", "o-1")
        self.execute("UPDATE lambda_inbox.inbox SET fingerprint = decode(%s, 'hex')", [FINGERPRINT])
        self.assertIn("m-2: duplicate", self.invoke("comparing", sqs("m-2", {"id": "o-1", "amount": 1, "at": 2})))
        self.assertIn("m-3: mismatch", self.invoke("comparing", sqs("m-3", {"id": "o-1", "amount": 2, "at": 1})))

    def test_a_lasting_id_stays_the_same(self):
        self.execute("UPDATE lambda_inbox.outbox_salt SET salt = 'released'")
        self.assert_stores("publishing", sqs("tea", {"id": "tea"}), "sqs", "tea")
        self.assertEqual(self.database.one("SELECT coalesce(attributes ->> 'inbox-id', id::text) FROM lambda_inbox.outbox"), LASTING_ID)


class Node(Cases, unittest.TestCase):
    language = "node"
    client = "pg"


class Python(Cases, unittest.TestCase):
    language = "python"
    client = "psycopg"
