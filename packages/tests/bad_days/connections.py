"""Connections that are open and useless: they lead to a reader, are silent, or are in an aborted transaction."""

from bad_days.stage import FEW_SECONDS, batch, has_pool, is_plain, row
from support.events import kinesis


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
        function.setup["form"] = "released"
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
        done = function.acknowledged(records, seconds=FEW_SECONDS)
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
