"""The packages for Node and Python with each client that people use, on a real Postgres.

Each test delivers events to a consumer in a process of its own, as Lambda does, and looks into the database."""

import signal
import threading
import unittest

import psycopg
from support import Consumer, Database, PgBouncer, is_chosen, record

NODE = ["pg", "postgres", "prisma", "knex", "drizzle", "typeorm", "sequelize", "powertools"]
PYTHON = ["psycopg", "psycopg2", "sqlalchemy", "django", "asyncpg", "powertools"]


class EveryClient:
    """What holds for each client."""

    @classmethod
    def setUpClass(cls):
        cls.database = Database()
        cls.addClassCleanup(cls.database.drop)
        cls.consumer = Consumer(cls.language, cls.client, cls.url())
        cls.addClassCleanup(cls.consumer.stop)

    @classmethod
    def url(cls):
        return cls.database.url

    def setUp(self):
        self.before = self.booked()

    def booked(self):
        return self.database.one("SELECT balance FROM account")

    def assert_booked(self, count):
        self.assertEqual(self.booked() - self.before, count, self.consumer.logged())

    def deliver(self, *records, **options):
        failed = self.consumer.deliver(records, **options)
        self.assertIsNotNone(failed, self.consumer.logged())
        return failed

    def assert_logged(self, text):
        # Powertools keeps a handler's error to itself.
        if self.client != "powertools":
            self.assertIn(text, self.consumer.logged())

    def test_a_message_has_its_effect_once_however_often_it_is_delivered(self):
        message, other = record(), record()
        self.assertEqual(self.deliver(message), [], self.consumer.logged())
        self.assertEqual(self.deliver(other, message, other), [], self.consumer.logged())
        self.assert_booked(2)

    def test_a_message_that_fails_goes_back_alone_and_is_booked_when_it_comes_back(self):
        good, bad = record(), record("fails")
        self.assertEqual(self.deliver(bad, good), [bad["messageId"]])
        self.assert_booked(1)
        self.assert_logged("the card was declined")
        self.assertEqual(self.deliver(bad | {"body": ""}), [])
        self.assert_booked(2)

    def test_a_claim_outside_of_the_transaction_is_refused_and_leaves_no_row(self):
        wrong = record("outside")
        keys = self.database.one("SELECT count(*) FROM lambda_inbox.inbox")
        self.assertEqual(self.deliver(wrong), [wrong["messageId"]])
        self.assert_booked(0)
        self.assertEqual(self.database.one("SELECT count(*) FROM lambda_inbox.inbox"), keys)
        self.assert_logged("claim() was called outside of a transaction")

    def test_an_ignored_error_of_the_database_loses_nothing(self):
        wrong = record("ignores an error")
        self.assertEqual(self.deliver(wrong), [wrong["messageId"]])
        self.assert_booked(0)

    def test_a_handler_that_catches_the_duplicate_books_nothing_twice(self):
        message = record("catches")
        for _ in range(3):
            self.assertEqual(self.deliver(message), [], self.consumer.logged())
        self.assert_booked(1)

    def test_a_handler_without_a_claim_is_named_in_the_log(self):
        wrong = record("forgotten")
        self.assertEqual(self.deliver(wrong), [wrong["messageId"]])
        self.assertRegex(self.consumer.logged(), f"{wrong['messageId']}.*ITS EFFECT HAPPENS AGAIN")

    def test_a_message_with_nothing_to_do_is_done(self):
        self.assertEqual(self.deliver(record("nothing")), [])
        self.assert_booked(0)

    def test_a_message_that_another_delivery_holds_goes_back(self):
        held, free = record(), record()
        with psycopg.connect(self.database.url) as other:
            other.execute("SELECT lambda_inbox.claim('payments', %s)", [held["messageId"]])
            self.assertEqual(self.deliver(held, free), [held["messageId"]])
            other.rollback()
        self.assert_booked(1)
        self.assertEqual(self.deliver(held), [])
        self.assert_booked(2)

    def test_connections_that_died_while_the_function_was_frozen_cost_nothing(self):
        self.deliver(record())
        self.consumer.process.send_signal(signal.SIGSTOP)
        try:
            # Without a timeout, Postgres does not wait until the sessions have ended.
            others = "datname = current_database() AND pid <> pg_backend_pid()"
            self.database.connection.execute(f"SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE {others}")
        finally:
            # As on Lambda, the event is there when the process wakes.
            threading.Timer(0.1, self.consumer.process.send_signal, [signal.SIGCONT]).start()
        self.assertEqual(self.deliver(record(), record()), [], self.consumer.logged())
        self.assert_booked(3)

    def test_a_message_that_never_ends_harms_no_other(self):
        stuck, good = record("hangs"), record()
        self.assertEqual(self.deliver(stuck, good, still_clock=True), [stuck["messageId"]], self.consumer.logged())
        self.assert_booked(1)

    def test_what_commits_of_a_group_is_a_prefix(self):
        a1, a2, a3 = record(group="a"), record("fails", group="a"), record(group="a")
        b1 = record(group="b")
        self.assertEqual(self.deliver(a1, a2, b1, a3), [a2["messageId"], a3["messageId"]])
        self.assert_booked(2)


class BehindPgBouncer(EveryClient):
    """In transaction mode, where no session belongs to a client."""

    @classmethod
    def url(cls):
        pooler = PgBouncer(cls.database)
        cls.addClassCleanup(pooler.stop)
        return pooler.url


class ByAttribute(unittest.TestCase):
    """Keys that the producer sets."""

    def deliver(self, language, client, *records):
        """Returns how many go back, and the balance."""
        database = Database()
        self.addCleanup(database.drop)
        consumer = Consumer(language, client, database.url, {"attribute": "payment-id"})
        self.addCleanup(consumer.stop)
        failed = consumer.deliver(records)
        self.assertIsNotNone(failed, consumer.logged())
        return len(failed), database.one("SELECT balance FROM account"), consumer.logged()

    def test_a_message_that_was_sent_twice_is_booked_once_and_one_without_the_attribute_not_at_all(self):
        records = [record(attributes={"payment-id": "p-1"}), record(attributes={"payment-id": "p-1"}), record()]
        for language, client in ("node", "pg"), ("python", "psycopg"):
            with self.subTest(language):
                failed, balance, log = self.deliver(language, client, *records)
                self.assertEqual((failed, balance), (1, 1), log)
                self.assertRegex(log, "its attribute .*payment-id.* is not there")

    def test_work_that_a_careless_handler_leaves_in_a_transaction_is_not_committed_with_the_next_message(self):
        copies = [record("fails", attributes={"payment-id": "p-1"}), record(attributes={"payment-id": "p-1"})]
        _, balance, log = self.deliver("node", "careless", *copies)
        self.assertEqual(balance, 1, log)


class NotAwaited(unittest.TestCase):
    def deliver(self, language, client):
        """Returns the balance after three deliveries."""
        database = Database()
        self.addCleanup(database.drop)
        consumer = Consumer(language, client, database.url)
        self.addCleanup(consumer.stop)
        wrong = record("not awaited")
        for _ in range(3):
            consumer.deliver([wrong])
        return database.one("SELECT balance FROM account"), consumer.logged()

    def test_a_claim_that_is_not_awaited_in_node_costs_nothing(self):
        for client in (client for client in NODE if is_chosen("node", client)):
            with self.subTest(client):
                balance, log = self.deliver("node", client)
                self.assertEqual(balance, 1, log)

    def test_a_claim_that_is_not_awaited_in_python_is_named_in_the_log(self):
        _, log = self.deliver("python", "asyncpg")
        self.assertIn("AND ITS EFFECT HAPPENS AGAIN", log)


def test_case(language, client, behaviour):
    name = language.title() + client.title() + ("" if behaviour is EveryClient else behaviour.__name__)
    if is_chosen(language, client):
        globals()[name] = type(name, (behaviour, unittest.TestCase), {"language": language, "client": client})


for language, clients in ("node", NODE), ("python", PYTHON):
    for client in clients:
        test_case(language, client, EveryClient)
for language, client in ("node", "pg"), ("node", "postgres"), ("python", "psycopg"), ("python", "asyncpg"):
    test_case(language, client, BehindPgBouncer)
