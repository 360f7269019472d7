"""Deadlocks and serialization failures, which Postgres itself finds. A handler waits at a gate while a rival transaction acts."""

from concurrent.futures import ThreadPoolExecutor

import psycopg
from bad_days.stage import batch, is_plain, row
from support import emulator
from support.create_inbox import ids, message
from support.waiting import wait_until

GATE = "SELECT gate()"
FIRST, SECOND = (f"UPDATE account SET balance = balance + 1 WHERE id = {id}" for id in (1, 2))
# The rival updates the rows in reverse order. LOCK TABLE makes the handler's retry wait for it: Postgres hands a table lock to the
# next waiter, but an unlocked row to whoever gets there first. Without it, the retry could overtake the rival and deadlock again.
REVERSE_ORDER = f"{SECOND}; LOCK TABLE account IN SHARE MODE; {FIRST}"
TAKE_SEAT = "INSERT INTO seat SELECT '{}' WHERE NOT EXISTS (SELECT FROM seat)"
OPTION = {"node": "isolationLevel", "python": "isolation_level"}


class Conflicts:
    def deliver_against(self, function, records, act, times=1, **setup):
        """The rival runs the SQL `act` whenever the handler is at the gate, which then opens. Returns the ids that go back."""
        with ThreadPoolExecutor(2) as threads, psycopg.connect(function.database.url, autocommit=True) as rival:
            # Postgres aborts the transaction that looks for the deadlock, which must be the handler's.
            rival.execute("SET deadlock_timeout = '1h'; SET statement_timeout = '60s'")
            function.sql(f"SELECT pg_advisory_lock(run) FROM generate_series(1, {times}) AS run")
            delivery = threads.submit(function.deliver, *records, **setup)

            def wait_for(task, condition):
                waits = f"SELECT EXISTS (SELECT FROM pg_locks WHERE NOT granted AND {condition})"
                wait_until(lambda: task.done() or function.database.one(waits), condition)

            here = "database = (SELECT oid FROM pg_database WHERE datname = current_database())"
            for run in range(1, times + 1):
                wait_for(delivery, f"{here} AND locktype = 'advisory' AND objid = {run}")
                acting = threads.submit(rival.execute, act)
                wait_for(acting, f"pid = {rival.info.backend_pid}")
                function.sql(f"SELECT pg_advisory_unlock({run})")
                acting.result()
            return delivery.result()

    def runs_again(self, function, contested, act, **setup):
        """The message is between two others of its group, which a failure would hold up. A set has only one of each group."""
        groups = ("left", "right") if setup.get("form") == "bulk" else ("hall", "hall")
        records = [message(None, groups[0]), contested, message(None, groups[1])]
        self.assertEqual(self.deliver_against(function, records, act, **setup), [], function.logged())
        self.assert_booked(function, *records)
        self.assertEqual(function.column("SELECT last_value FROM runs"), [2])
        self.assertIn("run again after a conflict", function.logged())
        self.assertEqual([function.metric(it) for it in ("processed", "failed", "outages")], [3, 0, 0], function.logged())

    def deadlocks(self, function, second, **setup):
        self.runs_again(function, message("runs", "hall", sql=[FIRST, GATE, second]), REVERSE_ORDER, **setup)
        self.assertEqual(function.column("SELECT balance FROM account"), [2, 2])

    @row("conflict")
    def test_a_deadlock_in_the_handler_runs_the_message_again(self, function):
        self.deadlocks(function, SECOND)

    @row("conflict")
    def test_a_deadlock_at_the_commit_runs_the_message_again(self, function):
        self.deadlocks(function, f"INSERT INTO at_commit VALUES ('{SECOND}')")

    @row("conflict")
    def test_a_deadlock_runs_a_whole_set_again(self, function):
        self.deadlocks(function, SECOND, form="bulk")
        self.assertEqual([len(line["set"]) for line in function.lines("set")], [3, 3])

    @row("conflict")
    def test_a_message_that_runs_again_after_a_deadlock_publishes_once(self, function):
        # Loading the AWS SDK is slow, so only two clients send.
        queue = emulator.Queue()
        sql = [FIRST, GATE, f"INSERT INTO at_commit VALUES ('{SECOND}')"]
        contested = message("publishes and runs", "hall", sql=sql, to=queue.arn, text="sold")
        self.runs_again(function, contested, REVERSE_ORDER, options={"sqs": True} if is_plain(function) else {})
        (status,) = function.column("SELECT status FROM lambda_inbox.outbox")
        # On a slow machine, the function may leave the sending to the relay.
        self.assertIn([it["body"] for it in queue.drain()], [["sold"]] if status == "sent" else [[], ["sold"]])

    @row("isolation level")
    def test_a_serialization_failure_in_the_handler_runs_the_message_again(self, function):
        # The gate is an advisory lock.
        options = {"isolationLevel": "repeatable read", "allowLateLocks": True}
        self.runs_again(function, message("runs", "hall", sql=[GATE, FIRST]), FIRST, options=options)
        self.assertEqual(function.column("SELECT balance FROM account ORDER BY id"), [2, 0])

    @row("isolation level")
    def test_a_serialization_failure_at_the_commit_sells_the_last_seat_once(self, function):
        contested = message("runs", "hall", sql=[TAKE_SEAT.format("handler"), GATE])
        act = f"BEGIN ISOLATION LEVEL SERIALIZABLE; {TAKE_SEAT.format('rival')}; COMMIT"
        self.runs_again(function, contested, act, options={"isolationLevel": "serializable"})
        self.assertEqual(function.column("TABLE seat"), ["rival"])

    @row("isolation level")
    def test_a_serialization_failure_that_never_ends_fails_its_message_after_four_runs(self, function):
        before, contested, after = records = [message(), message("runs", sql=[GATE, FIRST]), message()]
        back = self.deliver_against(function, records, FIRST, times=5, options={"isolationLevel": "repeatable read"})
        self.assertEqual((back, function.column("SELECT last_value FROM runs")), (ids(contested), [4]), function.logged())
        self.assert_booked(function, before, after)
        self.assertEqual((function.report(contested)["outcome"], function.metric("outages")), ("failed", 0))

    @row("isolation level")
    def test_each_transaction_has_the_isolation_level_of_the_option(self, function):
        sql = ["INSERT INTO seat SELECT current_setting('transaction_isolation')"]
        for form, given, level in ("createInbox", "REPEATABLE_READ", "repeatable read"), ("bulk", "Serializable", "serializable"):
            bad = message("fails")
            records = [*batch(2, "runs", sql=sql), bad, message("runs", sql=sql)]
            self.assert_back(function, records, [bad], form=form, options={"isolationLevel": given})
            self.assertEqual(function.column("DELETE FROM seat RETURNING holder"), [level] * 3)

    @row("isolation level", only=is_plain)
    def test_an_unknown_isolation_level_is_refused_with_the_known_ones(self, function):
        self.assertIn("repeatable read", str(function.invoke(None, options={"isolationLevel": "snapshot"})).lower())

    @row("isolation level")
    def test_a_handler_that_sets_the_isolation_level_is_told_the_option(self, function):
        function.deliver(message("runs", sql=["SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"]))
        self.assertIn(OPTION[function.language], function.logged())
