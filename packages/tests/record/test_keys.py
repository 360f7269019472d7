"""Postgres stores the keys that tests/conformance expects, and the keys of earlier releases are still found."""

from __future__ import annotations

import unittest

from support import Consumer, Database, record, sqs_cases
from support.events import PLAIN, WithJournal, activemq, rabbitmq

NIL = "00000000-0000-0000-0000-000000000000"
UUID = "5D1C0A3E-2B4F-4C6D-8E7F-0A1B2C3D4E5F"
VERSION_1 = "5d1c0a3e-2b4f-1c6d-8e7f-0a1b2c3d4e5f"
VERSION_7 = "5d1c0a3e-2b4f-7c6d-8e7f-0a1b2c3d4e5f"


def store(database: Database, source: str, id: str, delivery: str) -> None:
    """Writes the row that claim() wrote if an earlier package called it with this id."""
    database.connection.execute(
        "INSERT INTO lambda_inbox.inbox (consumer, source, message_id, transport_message_id, fingerprint) "
        "VALUES ('payments', %s, lambda_inbox.stored_id(%s), nullif(%s, %s), '')",
        [source, id, delivery, id],
    )


class Keys(unittest.TestCase):
    def open(self, encoding: str | None = None) -> None:
        self.database = Database(encoding=encoding)
        self.addCleanup(self.database.drop)

    def start(self, package: tuple[str, str], attribute: str | None, **variables: str) -> Consumer:
        consumer = Consumer(*package, self.database.url, {"attribute": attribute}, variables=variables)
        self.addCleanup(consumer.stop)
        return consumer

    def empty(self) -> None:
        self.database.connection.execute("DELETE FROM lambda_inbox.inbox; UPDATE account SET balance = 0")

    def booked(self) -> int:
        return self.database.one("SELECT balance FROM account")

    def test_each_key_is_booked_once_and_a_record_without_one_goes_back_alone(self) -> None:
        self.open()
        for package in PLAIN:
            for attribute, cases in sqs_cases(package[0]).items():
                consumer = self.start(package, attribute)
                for name, records, keys, poison in cases:
                    with self.subTest(name, package=package):
                        self.empty()
                        good = record(attributes={attribute or "ref": "good"}) | {"messageId": "good"}
                        for _ in range(2):
                            self.assertEqual(consumer.deliver([*records, good]), poison, consumer.logged())
                        stored = "SELECT source, message_id FROM lambda_inbox.inbox WHERE message_id <> 'good'"
                        self.assertEqual(set(self.database.connection.execute(stored)), keys)
                        self.assertEqual(self.booked(), len(keys) + 1)

    def test_a_message_that_a_release_has_booked_under_another_key_is_a_duplicate(self) -> None:
        self.open()
        # The attributes, the key that was stored, and what becomes of another message with these attributes.
        cases = [
            ({"ref": "\xa0" + UUID}, ("ref", "\xa0" + UUID), "duplicate"),
            ({"ref": UUID + "\u2003"}, ("ref", UUID + "\u2003"), "duplicate"),
            ({"ref": NIL}, ("ref", NIL), "booked"),
            ({"ref": "\xa0" + NIL}, ("ref", "\xa0" + NIL), "booked"),
            ({"ref": "{{" + NIL + "}}"}, ("ref", "{{" + NIL + "}}"), "booked"),
            ({"ref": "\t"}, ("ref", "\t"), "poison"),
            ({"ref": NIL, "inbox-id": VERSION_1}, ("sqs", "first"), "booked"),
            ({"ref": NIL, "inbox-id": "{" + VERSION_7 + "}"}, ("sqs", "first"), "booked"),
            ({"ref": NIL, "inbox-id": "\xa0" + VERSION_7}, ("outbox", "\xa0" + VERSION_7), "duplicate"),
            ({"inbox-id": "\ufeff" + VERSION_1}, ("outbox", "\ufeff" + VERSION_1), "duplicate"),
            ({"inbox-redrive": "v1;\xa0" + UUID + ";1"}, ("sqs", "\xa0" + UUID), "duplicate"),
        ]
        for package in PLAIN:
            consumers = {True: self.start(package, "ref"), False: self.start(package, None)}
            for attributes, key, other in cases:
                with self.subTest(ascii(attributes), package=package):
                    self.empty()
                    store(self.database, *key, "first")
                    consumer = consumers["ref" in attributes]
                    first = record(attributes=attributes) | {"messageId": "first"}
                    redriven = record(attributes={"inbox-redrive": "v1;first;1"} | attributes)
                    self.assertEqual((consumer.deliver([first, redriven]), self.booked()), ([], 0), consumer.logged())
                    back = consumer.deliver([first | {"messageId": "other"}])
                    self.assertEqual((back, self.booked()), (["other"] if other == "poison" else [], int(other == "booked")))
            self.assertIn("all-zero UUID", consumers[True].logged())

    def test_a_former_key_that_the_encoding_cannot_hold_stops_nothing(self) -> None:
        self.open("LATIN1")
        for package in PLAIN:
            with self.subTest(package):
                self.empty()
                store(self.database, "ref", "\xa0" + UUID, "first")
                consumer = self.start(package, "ref")
                ids = ["\xa0" + UUID, "\u2003" + VERSION_1, "\u2003", "時"]
                batch = [record(attributes={"ref": id}) | {"messageId": str(n)} for n, id in enumerate(ids)]
                self.assertEqual((consumer.deliver(batch), self.booked()), (["2", "3"], 1), consumer.logged())

    def test_a_former_key_that_the_encoding_cannot_hold_stops_nothing_without_autocommit(self) -> None:
        self.open("LATIN1")
        for package in ("node", "without autocommit"), ("python", "careless"):
            with self.subTest(package):
                self.empty()
                consumer = self.start(package, "ref")
                self.assertEqual(consumer.deliver([record(attributes={"ref": "warm"})]), [], consumer.logged())
                blank, good = record(attributes={"ref": "\u2003"}), record(attributes={"ref": "good"})
                self.assertEqual((consumer.deliver([blank, good]), self.booked()), ([blank["messageId"]], 2), consumer.logged())
                fails = record("fails", attributes={"ref": "fails"})
                self.assertEqual((consumer.deliver([blank, fails]), self.booked()), ([blank["messageId"], fails["messageId"]], 2))

    def test_only_a_former_key_that_is_not_ascii_costs_a_query(self) -> None:
        self.open()
        # The attributes of each message, with ## for its number, and the queries for 20: one before the handlers, one after.
        cases = [
            ({"ref": NIL}, 2),
            ({"ref": "{{" + NIL + "}}"}, 2),
            ({"ref": NIL, "inbox-id": VERSION_1[:-2] + "##"}, 2),
            ({"ref": "\xa0" + NIL}, 2 + 20),
        ]
        for package in PLAIN:
            consumer = self.start(package, "ref", LOG_QUERIES="1")
            consumer.deliver([record(attributes={"ref": NIL})])
            for attributes, queries in cases:
                with self.subTest(ascii(attributes), package=package):
                    self.empty()
                    before = consumer.logged().count("a query")
                    batch = [record(attributes={name: it.replace("##", str(n)) for name, it in attributes.items()}) for n in range(10, 30)]
                    self.assertEqual((consumer.deliver(batch), self.booked()), ([], 20))
                    self.assertEqual(consumer.logged().count("a query") - before, queries)


class Headers(WithJournal):
    def test_an_id_that_was_never_the_key_makes_no_duplicate(self) -> None:
        others = [
            {"ref": NIL, "inbox-id": VERSION_7},
            {"ref": NIL, "inbox-redrive": "v1;first;1"},
            {"ref": "{{" + NIL + "}}", "inbox-id": VERSION_1},
        ]
        for package in PLAIN:
            with self.subTest(package):
                self.setUp()
                consumer = self.start(*package, {"attribute": "ref"})
                for booked, headers in enumerate([{"ref": NIL}, *others], 1):
                    self.succeeds(consumer, rabbitmq(({"messageId": "same", "headers": headers}, "{}")))
                    self.assertEqual(len(self.booked()), booked, headers)

    def test_a_float_is_found_as_each_package_has_spelled_it(self) -> None:
        for package, stored in zip(PLAIN, ["17", "17.0"]):
            with self.subTest(package):
                self.setUp()
                store(self.database, "ref", stored, "ID:1")
                consumer = self.start(*package, {"attribute": "ref"})
                for id, value in ("ID:1", 17.0), ("ID:2", 17.0), ("ID:3", 17.5):
                    self.succeeds(consumer, activemq(id, properties={"ref": value}))
                self.assertEqual(self.booked(), ["ID:3"])
