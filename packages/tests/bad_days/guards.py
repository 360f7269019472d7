"""What the inbox must notice or keep out: a trigger that is gone, a write that comes late, and a row's values in the log."""

from bad_days.stage import batch, is_plain, row
from support.create_inbox import message

ALTER = "ALTER TABLE lambda_inbox.inbox {} TRIGGER inbox_commit"
DROP = "DROP TRIGGER IF EXISTS inbox_commit ON lambda_inbox.inbox"


class Guards:
    def notices_the_trigger(self, function):
        if not function.is_cold:
            function.restart()
        records = batch(2)
        (create,) = function.column("SELECT pg_get_triggerdef(oid) FROM pg_trigger WHERE tgname = 'inbox_commit'")
        self.addCleanup(function.sql, f"{DROP}; {create}; {ALTER.format('ENABLE ALWAYS')}")
        for harm in ALTER.format("DISABLE"), ALTER.format("ENABLE REPLICA"), DROP:
            function.sql(harm)
            told = self.assert_outage(function, {"Records": records})
            self.assertIn("trigger", told)
            self.assertIn("migrate", told)
        # It is now enabled in the ordinary way, which is enough.
        function.sql(create)
        self.assert_recovers(function, records)

    # This name sorts first, so the test finds new processes and need not start any.
    @row("trigger")
    def test_a_broken_trigger_is_an_outage_until_it_is_back(self, function):
        self.notices_the_trigger(function)

    @row("trigger", only=is_plain)
    def test_exactly_once_notices_a_broken_trigger(self, function):
        function.setup["form"] = "exactlyOnce"
        self.notices_the_trigger(function)

    def outlives(self, function, does, fails):
        """One writer wakes during the next message, one between invocations, and one during the next invocation."""
        leavers, wakers = batch(3, does), batch(2, "wakes")
        back = function.deliver(leavers[0], wakers[0], leavers[1])
        self.assertEqual(function.invoke({"chore": "wake"}), {})
        back += function.deliver(leavers[2]) + function.deliver(wakers[1])
        self.assertEqual(len(back), 3 * fails, function.logged())
        self.assert_booked(function, *wakers, *([] if fails else leavers))

    @row("late write")
    def test_what_outlives_a_handler_that_has_succeeded_cannot_write(self, function):
        self.outlives(function, "leaves a writer", fails=False)

    @row("late write")
    def test_what_outlives_a_handler_that_has_failed_cannot_write(self, function):
        self.outlives(function, "leaves a writer and fails", fails=True)

    @row("trigger", only=is_plain)
    def test_a_running_process_names_a_message_whose_own_commit_was_not_refused(self, function):
        function.warm_up()
        function.sql("ALTER TABLE lambda_inbox.inbox DISABLE TRIGGER inbox_commit")
        self.addCleanup(function.sql, "ALTER TABLE lambda_inbox.inbox ENABLE ALWAYS TRIGGER inbox_commit")
        function.deliver(halved := message("commits and goes on"))
        self.assertIn("ONLY A PART", function.report(halved)["reason"])

    @row("values in the log")
    def test_the_log_has_no_values_of_a_row_that_a_constraint_refuses(self, function):
        function.sql("INSERT INTO effect VALUES ('marisol@example.org')")
        records = [
            message("writes a value", value="diagnosis measles"),
            message("writes a value", value="marisol@example.org"),
            message("runs", sql=["INSERT INTO deferred SELECT 918273640 + 5 FROM account"]),
            message("runs", sql=["UPDATE account SET balance = CAST(id || reverse('selsaem') AS int)"]),
        ]
        for form in "createInbox", "bulk":
            self.assert_back(function, records, records, form=form, options={"failureLog": True})
            for record, constraint in zip(records, ["no_diagnosis", "one_address", "deferred_id_key", "for type integer"]):
                self.assertIn(constraint, function.report(record)["reason"])
        failures = function.column("SELECT CAST(it AS text) FROM lambda_inbox.inbox_failure AS it")
        self.assertTrue(failures)
        self.assertNotRegex(f"{function.logged()}{failures}", "measles|marisol|918273645")
