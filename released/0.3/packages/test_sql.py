"""The SQL functions that release 0.1.3 has added. Users call some. Its deployed packages call the others, also after a migration."""

import json
import uuid

import psycopg
from premises import HERE, QUEUE, WithDatabase, command_of, run

TEA, CAKE = (b"\x01" + byte * 32 for byte in (b"t", b"c"))


class Functions(WithDatabase):
    def setUp(self):
        super().setUp()
        run(HERE, *command_of("python"), "migrate", DATABASE_URL=self.url)

    def call(self, call, *values):
        [answer] = self.column(f"SELECT lambda_inbox.{call}", *values)
        return answer

    def json(self, call, *values):
        return json.loads(self.call(call, *values))

    def claim(self, key):
        return self.call("claim_message('payments', %s, 'sqs', %s, now(), 'm-1', '120 s', '10 s', 'processed', false)", key, TEA)

    def process(self, key):
        with self.database.transaction():
            self.call("prove(%s, false)", self.claim(key))

    def test_a_claim_commits_once_and_only_with_its_proof(self):
        with self.assertRaises(psycopg.DatabaseError), self.database.transaction():
            self.claim("unproven")
        self.process("a")
        with self.database.transaction(force_rollback=True):
            self.assertIsNone(self.claim("a"))
        found = [self.call("look_up('payments', %s, 'sqs', %s)", *it) for it in (("a", TEA), ("a", CAKE), ("unproven", TEA))]
        self.assertEqual(found, ["duplicate", "mismatch", "new"])

    def test_a_set_is_claimed_whole_or_not_at_all(self):
        def members(**keys):
            return json.dumps([[key, "sqs", body.hex(), None, None] for key, body in keys.items()])

        claim = "claim_set('payments', %s::jsonb, '120 s', '10 s')"
        with self.database.transaction():
            transaction = self.call(claim, members(a=TEA, b=TEA))
            self.call("publish_for('payments', %s::jsonb, 0, %s, 'tea', '{}', NULL, NULL, NULL, false, NULL)", members(a=TEA), QUEUE)
            self.call("prove(%s, true)", transaction)
        with self.database.transaction(force_rollback=True):
            self.assertIsNone(self.call(claim, members(b=TEA, c=TEA)))
        self.assertEqual(self.call("look_up_set('payments', %s::jsonb)", members(a=TEA, b=CAKE, c=TEA)), "dmn")
        self.assertEqual(self.column("SELECT body FROM lambda_inbox.outbox"), ["tea"])

    def test_keys_are_copied_as_the_guide_says(self):
        self.process("a")
        self.database.execute("CREATE TEMPORARY TABLE moved AS TABLE lambda_inbox.inbox; DELETE FROM lambda_inbox.inbox")
        with self.database.transaction():
            self.database.execute("INSERT INTO lambda_inbox.inbox SELECT * FROM moved ON CONFLICT DO NOTHING")
            self.call("prove(pg_current_xact_id()::text, false)")
        self.assertTrue(self.call("has_committed('payments', 'a')"))

    def test_published_messages_are_handed_out_in_order_and_pruned(self):
        fifo = f"{QUEUE}.fifo"
        publish = """SELECT id FROM lambda_inbox.publish(%s, %s, group_id => '7', attributes => '{"kind": "invoice"}',
                     delay_seconds => NULL, trace => NULL, fresh_id => true, maximum_size => 2048)"""
        ids = [self.column(publish, fifo, body)[0] for body in ("tea", "cake")]
        with self.assertRaises(psycopg.errors.InvalidParameterValue):
            self.column(publish, fifo, "x" * 3000)
        with self.database.transaction():
            due = self.json("find_unsent(%s, NULL)", fifo)
            locked = self.json("lock_unsent(%s::uuid[], '{}', '120 s')", due["ids"])
            [group] = locked["groups"]
            self.assertEqual([row["id"] for row in group], [str(it) for it in ids])
            self.assert_has(group[0], destination=fifo, body="tea", group_id="7", deduplication_id=str(ids[0]))
            self.assert_has(group[0]["attributes"]["kind"], DataType="String", StringValue="invoice")
            self.assertGreater(group[0]["size"], 0)
            self.assertLessEqual({"next", "has_more", "open"}, due.keys() | locked.keys())
            self.assertFalse(self.call("note_sent(%s, '{sent,sent}', '{NULL,NULL}')", ids))
        self.assert_has(self.json("outbox_backlog()"), parked=0, oldest_seconds=0)
        self.database.execute("UPDATE lambda_inbox.outbox SET done_at = now() - interval '9 days' WHERE body = 'tea'")
        self.assert_has(self.json("prune_log('outbox', '7 days')"), rows=1)

    def test_the_prune_counts_goes_on_and_refuses_a_short_retention(self):
        for key in "a", "b", "c":
            self.process(key)
            self.make_old(key)
        self.process("new")
        with self.assertRaises(psycopg.errors.InvalidParameterValue):
            self.call("prune('{payments}', '2 days', '18 days')")
        self.assert_has(self.json("prune('{payments}', '28 days', '18 days', max_rows => 0)"), rows=3)
        first = self.json("prune('{payments}', '28 days', '18 days', max_rows => 2)")
        self.assert_has(self.json("prune('{payments}', '28 days', '18 days', after => %s)", first["next"]), rows=1, next=None, stopped=None)
        self.assertEqual(self.column("SELECT message_id FROM lambda_inbox.inbox"), ["new"])
        figures = self.json("prune_figures('{payments}')")
        self.assert_has(figures["consumers"][0], consumer="payments")
        self.assert_has(figures["records"], parked=0, oldest_seconds=0)
        self.assertLessEqual({"oldest_seconds", "time_ordered", "rows_left", "oldest_transaction_seconds"}, figures.keys())

    def test_a_uuid_is_stored_in_lower_case(self):
        key = "7DE3041D-D709-4024-AF6F-29E4FA13D341"
        self.assertEqual([self.call("stored_id(%s)", it) for it in (key, "Order-7")], [key.lower(), "Order-7"])

    def test_a_failure_is_logged_and_pruned(self):
        self.call("log_failure('payments', 'sqs', 'a', 'm-1', 'failed', NULL, 'not now', 1)")
        self.assert_has(self.json("prune_log('inbox_failure', '30 days')"), rows=0)
        self.database.execute("UPDATE lambda_inbox.inbox_failure SET failed_at = now() - interval '40 days'")
        self.assert_has(self.json("prune_log('inbox_failure', '30 days', '{payments}', 100, NULL)"), rows=1)

    def test_a_record_is_stored_taken_and_released(self):
        row = uuid.uuid4()
        note = (
            "note_record('payments', %s, 'kafka:orders', '0:1', NULL, 'ann', 'never', '{}', 'hopeless', NULL, 'processed', false, 0, false)"
        )
        is_waiting = "is_group_waiting('payments', 'kafka:orders', 'ann')"
        self.assertEqual(self.call(note, row), "stored")
        self.assertTrue(self.call(is_waiting))
        taken = self.database.execute("SELECT id, record FROM lambda_inbox.take_records('payments', 120, false, 0, false)")
        self.assertEqual(taken.fetchall(), [(row, b"{}")])
        self.call("release_records(%s, '{}')", [row])
        self.assertFalse(self.call(is_waiting))
