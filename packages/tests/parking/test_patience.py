"""What counts against a record, and how long it may fail before it is parked."""

from support.events import PLAIN, WAKE_UP, WithJournal, activemq, encode, kinesis


class Patience(WithJournal):
    def each(self, check):
        for package in PLAIN:
            with self.subTest(package):
                self.setUp()
                check(self.start(*package))

    def park(self, consumer, *ids):
        """Parks records of one group each, and makes them due."""
        self.succeeds(consumer, kinesis(*((id, id, "permanent") for id in ids)))
        self.make_due()

    def change_body(self, id, body):
        changed = "jsonb_set(convert_from(record, 'UTF8')::jsonb, '{data}', to_jsonb(%s::text))::text"
        sql = f"UPDATE lambda_inbox.inbox_parked SET record = convert_to({changed}, 'UTF8') WHERE message_id = %s"
        self.sql(sql, [encode(body), id])

    def test_a_message_that_never_starts_is_stored_before_its_broker_gives_it_up(self):
        def check(consumer):
            for _ in range(4):
                self.fails(consumer, activemq("m1"), seconds=0.5, still_clock=True)
            self.succeeds(consumer, activemq("m1"), seconds=0.5, still_clock=True)
            self.assertEqual((self.booked(), self.rows()), ([], [("m1", "stored", 5)]))
            self.assertIn("too little time", self.rows("reason")[0][0])

        self.each(check)

    def test_a_due_row_that_cannot_be_read_is_parked_again_and_holds_up_no_other(self):
        def check(consumer):
            self.park(consumer, "a1", "b1", "c1")
            for id, record in ("a1", b"x"), ("b1", b"{}"):
                self.sql("UPDATE lambda_inbox.inbox_parked SET record = %s WHERE message_id = %s", [record, id])
            self.change_body("c1", "")
            self.succeeds(consumer, WAKE_UP)
            self.assertEqual((self.booked(), self.rows()), (["c1"], [("a1", "parked", 2), ("b1", "parked", 2)]))
            self.assertIn("its stored record cannot be read", self.rows("reason")[0][0])

        self.each(check)

    def test_a_stored_record_that_is_stopped_for_others_has_not_failed_and_runs_alone_next(self):
        def check(consumer):
            ids = "a1", "b1", "c1"
            self.park(consumer, *ids)
            for id in ids:
                self.change_body(id, "hangs" if id == "a1" else "")
            self.sql("UPDATE lambda_inbox.inbox_parked SET status = 'stored'")
            self.succeeds(consumer, WAKE_UP, seconds=5, still_clock=True)
            self.assertEqual(self.rows("message_id, status, failures, runs_alone")[0], ("a1", "stored", 1, True))

        self.each(check)

    def test_a_due_record_that_is_stopped_early_stays_due(self):
        def check(consumer):
            # The first takes three quarters of the time, so the second gets less than a third.
            self.park(consumer, "a1", "b1")
            for id in "a1", "b1":
                self.change_body(id, "hangs")
            self.succeeds(consumer, WAKE_UP, seconds=5, still_clock=True)
            self.assertEqual(self.rows()[1], ("b1", "due", 1))
            for _ in range(5):
                if ("due",) in self.rows("status"):
                    self.succeeds(consumer, WAKE_UP, seconds=5, still_clock=True)
            self.assertEqual(self.rows(), [("a1", "parked", 2), ("b1", "parked", 2)])

        self.each(check)
