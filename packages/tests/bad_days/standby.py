"""The synchronous standby is away. A failover would now lose what only the primary has, so none of that may be acknowledged."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import psycopg
from bad_days.stage import batch, is_plain
from support.waiting import wait_until

SESSIONS = "pg_stat_activity WHERE datname = current_database()"
WAITING = f"{SESSIONS} AND wait_event = 'SyncRep'"


class Standby:
    def while_the_standby_is_away(self, records, step, **setup):
        def acknowledges(function):
            wait_until(
                lambda: not function.column(f"SELECT pid FROM {SESSIONS} AND backend_xid IS NOT NULL"), "all transactions have ended"
            )
            self.assert_recovers(function, records)

        self.together(lambda function: function.warm_up(**setup))
        with self.cluster.without_standby():
            self.together(step)
        self.together(acknowledges)

    def assert_kept(self, function, records, when):
        """Each wait for the standby times out. A claim that waits for a lock needs no timer, because the server ends that wait."""
        done = function.acknowledged(records, stalled_requests=lambda: set(function.column(f"SELECT pid FROM {WAITING}")))
        self.assertEqual(done, [], f"acknowledged {when}\n{function.logged()}")

    def test_a_commit_that_waits_for_the_standby_is_neither_cancelled_nor_acknowledged(self):
        records = batch(2, group="ledger")

        def reaches_its_commit(function):
            self.assert_kept(function, records, "at the first delivery")
            # Others see a transaction as soon as its wait has ended.
            self.assertEqual(function.column("TABLE effect"), [], "the wait was cancelled")
            if waiting := function.column(f"SELECT pid FROM {WAITING}"):
                # A driver may cancel a later query on another connection, if that runs out of time.
                self.assertEqual(sum(map(function.wire.cancel_requests, waiting)), 0)
            return waiting

        def step(function):
            wait_until(lambda: reaches_its_commit(function), "a COMMIT waits")
            self.assert_kept(function, records, "at the second delivery")
            self.assertEqual(function.column("TABLE effect"), [], "the wait was cancelled")
            function.sql(f"SELECT pg_terminate_backend(pid, 30000) FROM {WAITING}")
            self.assert_booked(function, records[0])
            self.assert_kept(function, records, "after pg_terminate_backend")

        self.choose("standby")
        # A queue's first batch runs the deployment check, whose COMMIT must not be mistaken for the message's.
        self.together(lambda function: self.assert_back(function, batch(1, group="ledger"), []))
        self.while_the_standby_is_away(records, step)

    def finds_a_key_that_the_standby_lacks(self, **setup):
        """Another copy of the function has processed the message. This one has seen only new messages, so it may skip its look-up."""
        records = batch(1)

        def step(function):
            id = records[0]["messageId"]
            with closing(psycopg.connect(function.database.url)) as other:
                other.execute(f"SELECT lambda_inbox.claim('payments', '{id}'); INSERT INTO effect VALUES ('{id}')")
                other.pgconn.send_query(b"COMMIT")
                wait_until(lambda: function.column(f"SELECT pg_terminate_backend(pid, 30000) FROM {WAITING}"), "its COMMIT waits")
            self.assert_booked(function, *records)
            self.assert_kept(function, records, "as a duplicate")

        self.while_the_standby_is_away(records, step, **setup)

    def test_a_duplicate_waits_for_the_standby(self):
        self.choose("standby")
        self.finds_a_key_that_the_standby_lacks()

    def test_a_duplicate_in_a_set_waits_for_the_standby(self):
        self.choose("standby", only=is_plain)
        self.finds_a_key_that_the_standby_lacks(form="bulk")

    def test_a_duplicate_of_exactly_once_waits_for_the_standby(self):
        self.choose("standby", only=is_plain)
        self.finds_a_key_that_the_standby_lacks(form="exactlyOnce")

    def test_a_wait_for_the_standby_that_somebody_cancels_proves_nothing(self):
        """Postgres then reports success, with a warning."""
        records = batch(1)

        def deliver_twice(function):
            for when in "after a cancelled COMMIT", "after a cancelled look-up":
                self.assertEqual(function.acknowledged(records), [], f"acknowledged {when}\n{function.logged()}")

        def step(function):
            with ThreadPoolExecutor(1) as thread:
                deliveries = thread.submit(deliver_twice, function)
                wait_until(lambda: function.sql(f"SELECT pg_cancel_backend(pid) FROM {WAITING}") and deliveries.done(), "both have ended")
            deliveries.result()
            self.assert_booked(function, *records)

        self.choose("cancelled wait")
        self.while_the_standby_is_away(records, step)
