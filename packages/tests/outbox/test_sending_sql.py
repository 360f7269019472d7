"""The SQL by which the packages lock and note the rows of the outbox."""

import json
import os
import unittest

import psycopg
from support import ROOT, Database

QUEUE = "arn:aws:sqs:eu-central-1:111122223333:parcels"
FIFO = f"{QUEUE}.fifo"
BACKLOG = int(os.environ.get("BACKLOG", "20000"))


class SendingSql(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database()
        cls.addClassCleanup(cls.database.drop)

    def setUp(self):
        self.database.connection.execute("TRUNCATE lambda_inbox.outbox")

    def sender(self):
        connection = psycopg.connect(self.database.url)
        self.addCleanup(connection.close)
        return connection

    def publish(self, body, group=None):
        sql = "SELECT row_id FROM lambda_inbox.publish(%s, %s, group_id => %s)"
        return self.database.connection.execute(sql, [FIFO if group else QUEUE, body, group]).fetchone()[0]

    def lock(self, sender, *ids):
        """The bodies by group, and whether there is more."""
        page = json.loads(sender.execute("SELECT lambda_inbox.lock_unsent(%s, '{}', '20 s')", [list(ids)]).fetchone()[0])
        return [[row["body"] for row in rows] for rows in page["groups"]], page["has_more"]

    def note(self, sender, id, result):
        error = None if result == "sent" else b"why"
        return sender.execute("SELECT lambda_inbox.note_sent(%s, %s, %s)", [[id], [result], [error]]).fetchone()[0]

    def test_two_senders_never_have_the_same_row_or_the_same_group(self):
        first, second, plain, other = self.publish("a1", "a"), self.publish("a2", "a"), self.publish("plain"), self.publish("b1", "b")
        one, two = self.sender(), self.sender()
        self.assertEqual(self.lock(one, first, plain), ([["a1", "a2"], ["plain"]], False))
        self.assertEqual(self.lock(two, second, plain, other), ([["b1"]], False))

    def test_a_row_that_failed_holds_up_its_group_until_it_is_due(self):
        first, second = self.publish("a1", "a"), self.publish("a2", "a")
        self.note(self.database.connection, first, "failed")
        self.assertEqual(self.lock(self.database.connection, second), ([], False))
        self.database.connection.execute("UPDATE lambda_inbox.outbox SET due_at = now()")
        self.assertEqual(self.lock(self.database.connection, second), ([["a1", "a2"]], False))

    def test_each_refusal_makes_the_wait_longer_and_the_fifth_parks(self):
        id = self.publish("tea")
        state = "SELECT concat_ws(' ', status, refusals, round(extract(epoch FROM due_at - now()) / 30), error) FROM lambda_inbox.outbox"
        seen = [(self.note(self.database.connection, id, it), self.database.one(state)) for it in ["failed", *5 * ["refused"]]]
        waiting = [("", f"waiting {refusals} {max(refusals, 1)} why") for refusals in range(5)]
        self.assertEqual(seen, [*waiting, (str(id), "parked 5 5 why")])

    def test_the_rights_of_a_consumer_are_enough(self):
        id, sender, role = self.publish("a1", "a"), self.sender(), self.database.name
        # The role goes with the transaction, which never commits.
        sender.execute((ROOT / "crates/lambda-inbox-store/roles/consumer.sql").read_text().replace("lambda_inbox_consumer", role))
        sender.execute(f"SET ROLE {role}")
        self.assertEqual(self.lock(sender, id), ([["a1"]], False))
        self.note(sender, id, "failed")
        self.assertEqual(self.lock(sender, id), ([], False))

    def test_large_bodies_come_in_several_pages(self):
        groups, has_more = self.lock(self.sender(), *[self.publish("x" * 900_000) for _ in range(6)])
        self.assertEqual((len(groups), has_more), (5, True))

    def test_a_backlog_that_the_statistics_lack_is_not_read(self):
        self.database.connection.execute("ANALYZE lambda_inbox.outbox")
        self.database.connection.execute(
            "INSERT INTO lambda_inbox.outbox (id, destination, group_id, position, body, attributes, delay_seconds) "
            f"SELECT gen_random_uuid(), '{FIFO}', 'g' || n % 3, CASE WHEN n % 2 = 0 THEN nextval('lambda_inbox.outbox_position') END, "
            f"'old', '{{}}', 0 FROM generate_series(1, {BACKLOG}) AS n"
        )
        ids, sender = [self.publish("behind", "g1"), self.publish("plain"), self.publish("alone", "new")], self.sender()
        # After five runs, Postgres may take a generic plan.
        for _ in range(8):
            self.assertEqual(self.lock(sender, *ids), ([10 * ["old"], ["plain"], ["alone"]], True))
        for id in 3 * ids:
            self.note(sender, id, "sent")
        reads = (
            "SELECT sum(pg_stat_get_xact_tuples_returned(oid)), sum(pg_stat_get_xact_blocks_fetched(oid)) FROM pg_class "
            "WHERE relnamespace = 'lambda_inbox'::regnamespace"
        )
        rows, blocks = sender.execute(reads).fetchone()
        self.assertIn(rows, range(100, 400))
        self.assertLess(blocks, 1500)
