"""Connections that are open and useless: they lead to a reader, are silent, are in an aborted transaction, or have another role."""

from bad_days.stage import batch, has_pool, is_held, is_plain, row
from support.create_inbox import message
from support.events import kinesis
from support.waiting import wait_for_transactions, wait_until


class Connections:
    def fail_over(self, function):
        """The writer has come back as a reader, and its name still leads to it."""
        function.wire.lead_to(self.cluster.standby_url)
        function.wire.cut()

    def meets_a_reader(self, function, event):
        told = self.assert_outage(function, event)
        if not function.may_end:
            self.assertIn("cannot use its database", told)
        function.wire.lead_to(self.cluster.primary_url)
        self.assertEqual(function.invoke(event), {"batchItemFailures": []}, function.logged())
        effects = function.column("SELECT count(*) FROM effect GROUP BY id")
        self.assertEqual(effects, [1] * len(event["Records"]))

    @row("reader")
    def test_a_reader_is_an_outage_and_the_next_invocation_reaches_the_writer(self, function):
        function.warm_up()
        self.fail_over(function)
        self.meets_a_reader(function, {"Records": batch(3)})

    @row("reader")
    def test_a_reader_is_an_outage_for_a_bulk_handler(self, function):
        function.setup["form"] = "bulk"
        self.fail_over(function)
        self.meets_a_reader(function, {"Records": batch(4)})

    @row("reader")
    def test_a_reader_is_an_outage_for_a_stream(self, function):
        self.fail_over(function)
        self.meets_a_reader(function, kinesis(*((f"shardId-7:{n}", f"customer-{n % 2}", "{}") for n in range(3))))

    @row("reader", only=is_plain)
    def test_a_reader_is_an_outage_for_exactly_once(self, function):
        function.setup["form"] = "exactlyOnce"
        self.fail_over(function)
        self.meets_a_reader(function, {"Records": batch(3)})

    @row("reader", only=has_pool)
    def test_a_pool_full_of_connections_to_a_reader_costs_no_message(self, function):
        function.warm_up(pool=4)
        self.fail_over(function)
        function.fill_pool()
        function.wire.lead_to(self.cluster.primary_url)
        self.assert_recovers(function, batch(3))

    def falls_silent(self, function):
        """Silence shows only as time passes, so it may cost one invocation."""
        records = batch(2)
        function.wire.silence()
        done = function.acknowledged(records)
        self.assertLessEqual(set(done), set(function.column("SELECT id FROM effect")))
        self.assert_recovers(function, records)

    @row("silence")
    def test_the_only_connection_is_replaced_if_it_is_silent(self, function):
        function.warm_up(pool=1)
        self.falls_silent(function)

    @row("silence", only=has_pool)
    def test_all_connections_of_a_pool_are_replaced_if_they_are_silent(self, function):
        function.warm_up(pool=4)
        function.fill_pool()
        self.falls_silent(function)

    @row("silence", only=is_plain)
    def test_a_silent_connection_is_also_replaced_on_the_real_clock(self, function):
        """Any message may run out of time here, so this asserts only what holds at any speed."""
        function.warm_up(pool=1, still_clock=False)
        records = batch(2)
        function.wire.silence()
        done = function.acknowledged(records, seconds=3)
        self.assertLessEqual(set(done), set(function.column("SELECT id FROM effect")))
        # SQS redelivers a message that is busy because the server has not yet rolled back its stopped attempt.
        wait_until(lambda: not function.deliver(*records), "both messages are acknowledged")
        self.assert_booked(function, *records)

    @row("stopped claim")
    def test_the_claim_of_a_stopped_handler_ends_and_its_redelivery_commits(self, function):
        # The server's own timeouts must not end the claim while we wait.
        function.warm_up(seconds=900)
        stopped = message("hangs")
        self.assert_back(function, [stopped], [stopped])
        self.assertIn("stopped after", function.report(stopped)["reason"])
        redelivery = stopped | {"body": "{}"}
        # The inbox closes the connection before it responds, but does not wait for the server to roll back.
        if function.deliver(redelivery):
            self.assertEqual(function.report(redelivery)["outcome"], "busy", function.logged())
            wait_for_transactions(function.database)
            self.assert_back(function, [redelivery], [])
        self.assert_booked(function, redelivery)

    def fill_if_pooled(self, function):
        function.warm_up(pool=3)
        if has_pool(function):
            function.fill_pool()
        function.wire.trips.clear()

    @row("silence", only=is_held)
    def test_connections_that_were_closed_during_a_pause_cost_no_message_a_receive(self, function):
        self.fill_if_pooled(function)
        function.wire.cut()
        self.assert_back(function, records := batch(2), [], idle=300)
        self.assert_booked(function, *records)
        self.assertFalse(function.has_looked_up())

    @row("silence", only=is_held)
    def test_connections_that_fell_silent_during_a_pause_cost_no_message_a_receive(self, function):
        self.fill_if_pooled(function)
        function.wire.silence()
        self.assert_back(function, records := batch(2), [], idle=5.1)
        self.assert_booked(function, *records)
        self.assertFalse(function.has_looked_up())

    @row("silence", only=is_held)
    def test_connections_that_died_during_a_pause_cost_a_single_fifo_message_no_receive(self, function):
        self.fill_if_pooled(function)
        records = batch(2, group="account-7")
        for alone, fault in zip(records, (function.wire.silence, function.wire.cut)):
            fault()
            self.assert_back(function, [alone], [], idle=300)
        self.assert_booked(function, *records)
        self.assertFalse(function.has_looked_up())

    @row("silence", only=is_plain)
    def test_a_dead_connection_does_not_suppress_the_deployment_check(self, function):
        function.warm_up(pool=1)
        for queue, kill in ("closed", function.wire.cut), ("silent", function.wire.silence):
            kill()
            # The check is due for each new queue, as it is every ten minutes.
            self.assert_back(function, [message() | {"eventSourceARN": queue}], [])
            self.assertIn(queue, function.column("SELECT queue FROM lambda_inbox.inbox_reader"))

    @row("aborted transaction")
    def test_connections_in_an_aborted_transaction_cost_no_message(self, function):
        function.warm_up(pool=3)
        # A first delivery may begin with its claim. A later one begins with a look-up.
        for receives in "1", "2":
            function.forget()
            records = batch(2)
            records[0]["attributes"]["ApproximateReceiveCount"] = receives
            if has_pool(function):
                function.fill_pool()
            function.wire.abort_transactions()
            self.assert_recovers(function, records)

    @row("leftover role")
    def test_a_role_that_a_handler_has_left_behind_costs_at_most_one_invocation(self, function):
        function.warm_up(pool=1)
        function.sql("GRANT USAGE ON SCHEMA lambda_inbox TO pg_monitor")
        self.addCleanup(function.sql, "REVOKE ALL ON SCHEMA lambda_inbox FROM pg_monitor")
        self.addCleanup(function.sql, "REVOKE ALL ON ALL TABLES IN SCHEMA lambda_inbox FROM pg_monitor")
        # The look-up fails for a role that cannot read the keys. Otherwise only the claim fails.
        for grant in "SELECT 1", "GRANT SELECT ON ALL TABLES IN SCHEMA lambda_inbox TO pg_monitor":
            function.sql(grant)
            # A first delivery may begin with its claim. A later one begins with a look-up.
            for receives in "1", "2":
                function.invoke({"Records": batch(1, "runs", sql=["SET ROLE pg_monitor"])})
                function.forget()
                records = batch(2)
                records[0]["attributes"]["ApproximateReceiveCount"] = receives
                function.invoke({"Records": records})
                self.assert_recovers(function, records)
