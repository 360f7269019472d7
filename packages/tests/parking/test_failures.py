"""Unusual failures on the sources other than SQS: none may hold up a stream for ever, change its order, or put a body into the log."""

import uuid
from urllib.parse import urlsplit

from support.events import PLAIN, WithJournal, encode, kinesis, rabbitmq
from support.waiting import wait_for_transactions


class Stopped(WithJournal):
    def after_two_failures(self, body):
        """An event whose first record is parked if it fails once more."""
        event = kinesis(("a1", "a", body), ("a2", "a", ""))
        self.refuse("a1")
        other = self.start("python", "psycopg")
        for _ in range(2):
            self.fails(other, event, still_clock=True)
        self.refuse()
        return event

    def test_a_stopped_handler_in_node_cannot_claim_after_its_record_was_parked(self):
        event, consumer = self.after_two_failures("claims late"), self.start("node", "pg", patience="0")
        # The handler is stopped after 2 s, and tries to claim between the invocations.
        self.fails(consumer, event, seconds=3, still_clock=True)
        self.succeeds(consumer, event, still_clock=True, idle=1)
        self.assertEqual((self.booked(), self.rows()), (["a2"], [("a1", "parked", 3)]))

    def test_on_lambda_node_ends_with_a_stopped_handler_that_could_still_commit(self):
        event = self.after_two_failures("has many queries")
        consumer = self.start("node", "pg", patience="0", function="payments")
        self.assertIsNone(consumer.invoke(event, seconds=3, still_clock=True))
        self.succeeds(self.start("node", "pg"), event)
        wait_for_transactions(self.database)
        self.assertEqual((self.booked(), self.rows()), (["a2"], [("a1", "parked", 3)]))
        self.assertIn("a stopped handler could still commit", consumer.logged())

    def test_a_stopped_handler_in_node_that_commits_during_the_batch_has_not_failed(self):
        # The others keep the batch running for two seconds after the first was stopped.
        event = kinesis(("a1", "a", "has many queries"), ("b1", "b", ""), ("b2", "b", "hangs"))
        self.fails(self.start("node", "pg", patience="0", function="payments"), event, seconds=5, still_clock=True)
        self.assertCountEqual(self.booked(), ["a1", "b1"])
        self.assertEqual(self.rows(), [("b2", "failing", 1)])

    def test_a_record_is_parked_for_a_stop_only_if_no_other_has_used_its_time(self):
        for package in ("node", "pg"), ("python", "psycopg"):
            with self.subTest(package):
                self.setUp()
                event, consumer = self.after_two_failures("hangs"), self.start(*package, patience="0")
                # The second stores no key, so it runs at each delivery.
                event["Records"] += kinesis(("b1", "b", ""), ("c1", "c", "needs nothing"))["Records"]
                self.fails(consumer, event, still_clock=True)
                self.assertEqual((self.booked(), self.rows()), (["b1"], [("a1", "failing", 2)]))
                self.fails(consumer, event, still_clock=True)
                self.assertEqual(self.rows(), [("a1", "parked", 3)])

    def test_a_slow_query_of_psycopg2_is_noted_before_the_function_times_out(self):
        consumer = self.start("python", "psycopg2")
        for body in "slow query", "waits before a slow query":
            with self.subTest(body):
                self.setUp()
                self.succeeds(consumer, kinesis(("b1", "b", "")))
                # The process would exit at its timeout.
                self.fails(consumer, kinesis(("a1", "a", body)), still_clock=True)
                self.assertEqual(self.rows(), [("a1", "failing", 1)])


class Errors(WithJournal):
    def check_is_parked(self, body, packages=PLAIN):
        event = kinesis(("a1", "a", body), ("a2", "a", ""))
        for package in packages:
            with self.subTest(package):
                self.setUp()
                consumer = self.start(*package, patience="0")
                for _ in range(2):
                    self.fails(consumer, event)
                    wait_for_transactions(self.database)
                self.succeeds(consumer, event)
                self.assertEqual((self.booked(), self.rows()), (["a2"], [("a1", "parked", 3)]))

    def test_a_record_whose_handler_loses_its_connection_each_time_is_parked(self):
        self.check_is_parked("loses its connection", [*PLAIN, ("node", "typeorm"), ("node", "sequelize")])

    def test_a_record_whose_error_is_its_own_cause_is_parked(self):
        self.check_is_parked("is its own cause")

    def test_a_record_whose_error_has_no_text_is_parked(self):
        self.check_is_parked("has no text")

    def test_a_server_without_a_free_connection_is_no_failure_of_the_record_in_python(self):
        role = f"packages_{uuid.uuid4().hex}"
        self.sql(f"CREATE ROLE {role} LOGIN PASSWORD 'secret' CONNECTION LIMIT 0")
        self.addCleanup(self.sql, f"DROP ROLE {role}")
        server = urlsplit(self.database.url)
        url = server._replace(netloc=f"{role}:secret@{server.netloc.rpartition('@')[2]}").geturl()
        for client in "psycopg", "psycopg2":
            with self.subTest(client):
                self.setUp()
                consumer = self.start("python", client)
                self.fails(consumer, kinesis(("a1", "a", f"connects to {url}")))
                self.assertIn("OperationalError", consumer.logged())
                self.assertEqual(self.rows(), [])

    def test_a_body_that_is_no_text_does_not_look_absent_in_python(self):
        self.succeeds(self.start("python", "psycopg"), kinesis(("a1", "a", b"\xff read with get")))
        self.assertEqual((self.booked(), self.rows()), ([], [("a1", "parked", 1)]))


class Log(WithJournal):
    def test_a_body_is_not_logged_if_its_failure_cannot_be_noted(self):
        self.sql("ALTER TABLE lambda_inbox.inbox_parked ADD CONSTRAINT refuses CHECK (false)")
        self.addCleanup(self.sql, "ALTER TABLE lambda_inbox.inbox_parked DROP CONSTRAINT refuses")
        self.refuse("a1")
        node = [("node", client) for client in ["pg", "postgres", "prisma", "knex", "drizzle", "typeorm", "sequelize"]]
        for package in *node, ("python", "psycopg"), ("python", "sqlalchemy"):
            with self.subTest(package):
                consumer = self.start(*package)
                self.fails(consumer, kinesis(("a1", "a", "a secret")))
                self.assertRegex(consumer.logged(), "could not be noted(?s:.*)violates check constraint")
                self.assertNotIn(encode("a secret").encode().hex(), consumer.logged())

    def test_a_producer_cannot_write_a_line_of_the_log_with_its_id(self):
        id = "m1\nforged\rforged\u2028forged"
        self.refuse(id)
        event = rabbitmq(({"messageId": id}, ""))
        for package in PLAIN:
            with self.subTest(package):
                self.sql("DELETE FROM journal; DELETE FROM lambda_inbox.inbox_parked")
                consumer = self.start(*package, patience="0")
                errors = [consumer.invoke(event).get("error", "") for _ in range(4)]
                self.assertEqual(self.rows(), [(id, "parked", 3)])
                lines = "\n".join([consumer.logged(), *errors]).splitlines()
                self.assertEqual([line for line in lines if line.startswith("forged")], [])
