"""In a database of each release, the packages take duplicates for duplicates."""

import json
import unittest

from support import ROOT, Consumer, Database, record

PACKAGES = [("node", "pg"), ("python", "psycopg")]
FORMATS = ROOT / "crates/lambda-inbox/tests/formats"
# The release has booked all but the last.
BOOKED = json.loads((FORMATS / "event.json").read_text(encoding="utf-8"))["Records"][:-1]


class Formats(unittest.TestCase):
    def test_old_and_new_duplicates_are_done_and_have_no_effect(self) -> None:
        dumps = sorted(FORMATS.glob("*.sql"))
        self.assertTrue(dumps)
        for dump in dumps:
            database = Database(dump)
            self.addCleanup(database.drop)
            for language, client in PACKAGES:
                for attribute in None, "payment-id":
                    with self.subTest(dump.name, language=language, attribute=attribute):
                        database.connection.execute("UPDATE account SET balance = 0")
                        consumer = Consumer(language, client, database.url, {"attribute": attribute})
                        self.addCleanup(consumer.stop)
                        new = record(attributes={"payment-id": language})
                        self.assertEqual(consumer.deliver([*BOOKED, new, new]), [], consumer.logged())
                        self.assertEqual(database.one("SELECT balance FROM account"), 1)
