"""What the tests of the recipes share: a database with payments, and the recipes in processes of their own."""

import json
import unittest

from support import TESTS, Consumer, Database, is_chosen, record

RECIPES = TESTS / "recipes"


def body(name, account=1):
    """A payment for an account that does not exist fails at its COMMIT."""
    return json.dumps({"id": name, "account": account})


def payments(*names):
    return [record(body(name)) for name in names]


class Case(unittest.TestCase):
    language = "python"

    def setUp(self):
        if not is_chosen(self.language, ""):
            self.skipTest("CLIENT names another one")
        self.database = Database()
        self.addCleanup(self.database.drop)
        self.sql = self.database.connection.execute
        self.sql("CREATE TABLE payment (id text, account int REFERENCES account DEFERRABLE INITIALLY DEFERRED, amount int)")

    def start(self, options=None, **variables):
        url = variables.pop("DATABASE_URL", self.database.url)
        variables["PYTHONDONTWRITEBYTECODE"] = "1"
        process = Consumer(self.language, "", url, options, program=RECIPES / self.language / "call", variables=variables)
        self.addCleanup(process.stop)
        return process

    def invoke(self, process, path, records, **more):
        records = [{"eventSource": "aws:sqs"} | it for it in records]
        response = process.invoke({"path": path, "Records": records, **more})
        self.assertIn("batchItemFailures", response or {}, process.logged())
        return response

    def deliver(self, process, path, records):
        """Returns the records that go back to the queue."""
        failed = {it["itemIdentifier"] for it in self.invoke(process, path, records)["batchItemFailures"]}
        return [it for it in records if it["messageId"] in failed]

    def succeeds(self, process, path, records):
        self.assertEqual(self.deliver(process, path, records), [], process.logged())

    def run_file(self, name):
        return self.sql((RECIPES / name).read_text())

    def assert_paid(self, *names):
        self.assertCountEqual([name for (name,) in self.sql("SELECT id FROM payment")], names)
