"""The handler for a whole batch. A message is acknowledged only if its effect and its key have committed, and no neighbour harms it."""

import json
import sys
import unittest

import psycopg
from support import MODULES, TESTS, conformance, events, record
from support.clients import REPEATED_CLIENTS
from support.create_inbox import SideBySide, for_each, message
from support.waiting import wait_for_transactions
from support.wire import Wire
from tools import test_examples

QUEUE = "arn:aws:sqs:eu-central-1:123456789012:next"
BY_ORDER = {"key": "/order"}


def numbered(count):
    return [message(n=n) for n in range(count)]


def calls(function):
    return [line["set"] for line in function.lines("set")]


def outcomes(function, *records):
    return [function.report(it)["outcome"] for it in records]


def stream(*records):
    """Each record is its partition key, and what its handler does."""
    return events.kafka(*({"key": events.encode(key), "value": events.encode(json.dumps({"n": n, "does": does}))} for n, (key, does) in enumerate(records)))


def is_driver(function):
    return function.client in ("pg", "psycopg")


class Bulk(SideBySide):
    def check(self, function, records, back=(), **setup):
        self.assert_back(function, records, back, form="bulk", **setup)

    def wire(self, function):
        wire = Wire(function.database.url)
        self.addCleanup(wire.stop)
        return wire


class EachClient(Bulk):
    clients = REPEATED_CLIENTS

    @for_each
    def test_a_batch_is_one_transaction_without_its_duplicates(self, function):
        records = numbered(6)
        self.check(function, records[:2])
        self.check(function, records)
        self.assertEqual(calls(function), [[0, 1], [2, 3, 4, 5]])
        self.assertEqual(function.database.one("SELECT count(DISTINCT xmin::text) FROM lambda_inbox.inbox"), 2)
        self.assert_booked(function, *records)

    @for_each
    def test_a_handler_that_breaks_its_transaction_fails_only_that_message(self, function):
        good = []
        for does in "is named", "commits", "rolls back", "swallows an error", "breaks a deferred constraint":
            good.append(message())
            bad = message(does)
            self.check(function, [good[-1], bad], [bad])
        self.assert_booked(function, *good)


class Rules(Bulk):
    clients = (("node", "pg"), ("node", "knex"), ("python", "psycopg"), ("python", "async sqlalchemy on asyncpg"))

    @for_each
    def test_the_cases_of_halving(self, function):
        for case in conformance("sets/halving"):
            function.forget()
            bodies = [it | {"n": n} for n, it in enumerate(case["messages"])]
            records = [record(json.dumps(it), it.get("group"), receives=it.get("receives", 1)) for it in bodies]
            back = [records[n] for n in case["back"]]
            self.check(function, records, back)
            self.assertEqual(calls(function), case["calls"], case["name"])
            self.assert_booked(function, *(it for it in records if it not in back))

    @for_each
    def test_copies_and_other_bodies_never_reach_the_handler(self, function):
        orders = ["a'\\$1 %s :x ?", "grün 🙂", " 0F8FAD5B-D9CB-469F-A165-70867728950E"]
        firsts = [message(order=it, n=n) for n, it in enumerate(orders)]
        copy, other = message(order=orders[0], n=0), message(order=orders[1], n=9)
        self.check(function, [*firsts, copy, other], [other], options=BY_ORDER)
        self.assertEqual((calls(function), outcomes(function, copy, other)), ([[0, 1, 2]], ["duplicate", "mismatch"]))
        self.check(function, [copy, other], options=BY_ORDER | {"mismatch": "skip"})
        self.assert_booked(function, *firsts)

    @for_each
    def test_keys_and_publications_are_those_of_a_handler_for_one_message(self, function):
        records = [message("publishes with its cause", to=QUEUE, order=it) for it in ("a", "grün")]
        keys = "SELECT to_jsonb(inbox) - 'processed_at' FROM lambda_inbox.inbox ORDER BY message_id"
        stored = []
        for form, batches in ("createInbox", [records]), ("bulk", [records]), ("bulk", [records[:1], records[1:]]):
            function.sql("DELETE FROM lambda_inbox.inbox; DELETE FROM lambda_inbox.outbox")
            for batch in batches:
                self.assert_back(function, batch, [], form=form, options=BY_ORDER)
            stored.append((function.sql(keys).fetchall(), set(function.sql("SELECT id, body FROM lambda_inbox.outbox"))))
        self.assertEqual((len(stored[0][1]), stored), (4, [stored[0]] * 3))

    @for_each(only=lambda function: function.language == "python")
    def test_a_copy_that_has_lost_its_origin_is_refused_as_a_cause(self, function):
        bad = message("publishes with a copy", to=QUEUE)
        self.check(function, [bad], [bad])
        self.assertIn("dataclasses.replace", function.report(bad)["reason"])

    @for_each
    def test_a_publication_without_a_cause_has_a_new_id_and_is_stored_once(self, function):
        function.sql("DELETE FROM lambda_inbox.outbox")
        good, bad = message("publishes", to=QUEUE, text="good"), message("publishes and fails", to=QUEUE, text="bad")
        self.check(function, [good, bad], [bad])
        self.assertEqual(function.sql("SELECT body, starts_with(id::text, 'ffff') FROM lambda_inbox.outbox").fetchall(), [("good", False)])

    @for_each
    def test_a_message_has_the_same_fields_as_in_a_handler_for_one(self, function):
        records = [record(json.dumps({"does": "tells"}), group, {"tenant": "a"}) for group in "ab"]
        for form in "createInbox", "bulk":
            function.sql("DELETE FROM lambda_inbox.inbox")
            self.assert_back(function, records, [], form=form)
        told = function.lines("told")
        self.assertEqual((len(told), told[2:]), (4, told[:2]))

    @for_each(only=is_driver)
    def test_the_claim_refuses_a_set_with_one_bad_key(self, function):
        good = ["a", "orders", "01" * 33]
        for bad in [" ", *good[1:]], ["0" * 32, *good[1:]], ["b" * 513, *good[1:]], ["b", "orders", "01"], ["b"]:
            with self.assertRaises(psycopg.errors.InvalidParameterValue):
                function.sql("SELECT lambda_inbox.claim_set('payments', %s, '1 s', '1 s')", json.dumps([good, bad]))

    @for_each
    def test_poison_leaves_its_set(self, function):
        good, bad = numbered(2), [record("no JSON"), message("is named", n=2)]
        self.check(function, good + bad, bad)
        self.assertEqual((calls(function), outcomes(function, *bad)), ([[0, 1, 2], [0, 1]], ["poison"] * 2))
        self.check(function, bad[1:], bad[1:])
        self.assertIn("no such item", function.report(bad[1])["reason"])

    @for_each
    def test_only_a_key_that_another_delivery_holds_is_busy(self, function):
        records = sorted(numbered(8), key=lambda it: it["messageId"])
        with psycopg.connect(function.database.url) as other:
            other.execute("SELECT lambda_inbox.claim('payments', %s)", [records[-1]["messageId"]])
            self.check(function, records, records[-1:])
            other.rollback()
        self.assertEqual(outcomes(function, records[-1]), ["busy"])
        self.assert_booked(function, *records[:-1])

    @for_each(only=is_driver)
    def test_a_lost_answer_to_the_commit_books_nothing_twice(self, function):
        wire, first, records = self.wire(function), numbered(2), numbered(3)
        self.check(function, first, url=wire.url, pool=1)
        wire.loses_answer_to = b"COMMIT"
        self.check(function, records, url=wire.url, pool=1)
        self.assertEqual((wire.loses_answer_to, calls(function)), (None, [[0, 1], [0, 1, 2]]))
        self.assert_booked(function, *first, *records)

    @for_each(only=is_driver)
    def test_a_batch_adds_two_round_trips(self, function):
        wire = self.wire(function)
        self.check(function, numbered(2), url=wire.url, pool=1)
        self.assertTrue(any(b"look_up_set" in it for it in wire.trips), "only a function that has just committed skips it")
        wire.trips.clear()
        self.check(function, numbered(20), url=wire.url, pool=1)
        self.assertEqual(sum(b"INSERT INTO effect" not in it for it in wire.trips), 2, wire.trips)

    @for_each
    def test_a_commit_that_cannot_be_proven_acknowledges_nothing(self, function):
        records = [message(), message("breaks a deferred constraint")]
        # After a good batch, the next one begins without a look-up.
        self.check(function, numbered(2))
        function.sql("ALTER FUNCTION lambda_inbox.look_up_set RENAME TO hidden")
        try:
            self.check(function, records, records)
        finally:
            function.sql("ALTER FUNCTION lambda_inbox.hidden RENAME TO look_up_set")
        self.assertEqual(outcomes(function, *records), ["unknown"] * 2)

    @for_each
    def test_a_stream_parks_its_poison_and_keeps_each_order(self, function):
        function = self.start(function, LAMBDA_INBOX_OVERTAKE="on")
        event = stream(("a", None), ("b", "is named"), ("c", None), ("a", None), ("b", None), ("c", None))
        self.assertEqual(function.invoke(event, form="bulk", consumer="parks"), {"batchItemFailures": []}, function.logged())
        self.assertEqual(calls(function), [[0, 1, 2], [0, 2], [3, 5], [4]])
        self.assertEqual(function.sql("SELECT status FROM lambda_inbox.inbox_parked WHERE consumer = 'parks'").fetchall(), [("parked",)])

    @for_each
    def test_a_set_that_hangs_on_a_stream_is_smaller_next_time(self, function):
        event = stream(("a", None), ("b", "hangs in a query"), ("c", None))
        self.check(function, [message()], consumer="hangs")
        function.forget()
        for _ in range(2):
            self.assertIn("not done", function.invoke(event, still_clock=True, form="bulk", consumer="hangs")["error"])
            wait_for_transactions(function.database)
        self.assertEqual(calls(function), [[0, 1, 2], [0], [1], [2]], function.logged())
        self.assertEqual(function.database.one("SELECT count(*) FROM effect"), 2)

    @for_each(only=is_driver)
    def test_a_key_that_the_database_cannot_store_fails_alone(self, function):
        function = self.start(function, self.new_database(encoding="LATIN1"))
        records = [message(order=it) for it in ("a", "grün", "🙂", "b")]
        self.check(function, records, [records[2]], options=BY_ORDER)
        self.assertEqual(outcomes(function, records[2]), ["poison"])
        self.assert_booked(function, *records[:2], records[3])


class Guide(unittest.TestCase):
    passes = test_examples.Examples.passes

    def test_the_snippet_in_typescript(self):
        self.passes(TESTS / "guide/batches", 1, f"{MODULES}/.bin/vitest", "run", "--testTimeout=60000")

    def test_the_snippet_in_python(self):
        self.passes(TESTS / "guide/batches", 1, sys.executable, "-m", "pytest", "--disable-plugin-autoload")
