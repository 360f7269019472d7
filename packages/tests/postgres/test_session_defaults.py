"""A message's transaction has the session's isolation level, read-only mode and timeout, and a lock that comes too late fails it."""

from support.clients import REPEATED_CLIENTS
from support.create_inbox import SideBySide, for_each, message
from support.events import kinesis

QUEUE = "arn:aws:sqs:eu-west-1:123456789012:receipts.fifo"
TABLE_LOCK = "LOCK deferred IN SHARE MODE"
ADVISORY_LOCK = "SELECT CAST(pg_advisory_xact_lock(41) AS text)"
REMEDIES = "allow_late_locks.*READ COMMITTED"


def runs(*sql):
    return message("runs", sql=sql)


class WithDefaults(SideBySide):
    def with_default(self, like, setting, **variables):
        database = self.new_database()
        database.connection.execute(f"ALTER DATABASE {database.name} SET {setting}")
        return self.start(like, database, **variables)


class EveryClient(WithDefaults):
    clients = REPEATED_CLIENTS

    @for_each
    def test_a_late_lock_fails_only_its_message_unless_a_remedy_is_chosen(self, function):
        function = self.with_default(function, "default_transaction_isolation = 'repeatable read'")
        published = f"SELECT CAST(lambda_inbox.publish('{QUEUE}', 'paid', group_id => 'ann') AS text)"
        for form in "createInbox", "bulk":
            function.forget()
            good, late = [message(), runs(published), message()], [runs(TABLE_LOCK), runs(ADVISORY_LOCK)]
            self.assert_back(function, [good[0], late[0], good[1], late[1], good[2]], late, form=form)
            self.assert_booked(function, *good)
            for record in late:
                self.assertEqual(function.report(record)["outcome"], "failed", function.logged())
                self.assertRegex(function.report(record)["reason"], REMEDIES)
            for record, remedy in zip(late, [{"allowLateLocks": True}, {"isolationLevel": "read committed"}]):
                self.assert_back(function, [record], [], form=form, options=remedy)
            self.assert_booked(function, *good, *late)

    @for_each
    def test_reset_all_commits_unless_the_handler_has_also_begun_another_transaction(self, function):
        for form in "createInbox", "bulk":
            function.forget()
            good = [runs("RESET ALL"), message()]
            bad = runs(
                "ROLLBACK AND CHAIN", "SELECT count(*) FROM lambda_inbox.inbox", "INSERT INTO effect VALUES ('keyless')", "RESET ALL"
            )
            self.assert_back(function, [good[0], bad, good[1]], [bad], form=form)
            self.assert_booked(function, *good)


class EveryForm(WithDefaults):
    @for_each
    def test_exactly_once_may_lock_before_its_claim_but_not_after_it(self, function):
        function = self.with_default(function, "default_transaction_isolation = serializable")
        early, late = message(before=TABLE_LOCK), message(after=TABLE_LOCK)
        self.assert_back(function, [late, early], [late], form="exactlyOnce")
        self.assertRegex(function.report(late)["reason"], REMEDIES)
        self.assert_back(function, [late], [], form="exactlyOnce", options={"allowLateLocks": True})
        self.assert_booked(function, early, late)

    @for_each
    def test_a_record_with_a_late_lock_is_parked_and_parking_is_not_refused(self, function):
        function = self.with_default(function, "default_transaction_isolation = 'repeatable read'", LAMBDA_INBOX_PARK_AFTER_S="0")
        event = kinesis(("a1", "a", f'{{"does": "runs", "sql": ["{ADVISORY_LOCK}"]}}'), ("b1", "b", "{}"))
        answers = [function.invoke(event) for _ in range(3)]
        self.assertEqual(answers[-1], {"batchItemFailures": []}, function.logged())
        self.assertRegex(function.database.one("SELECT reason FROM lambda_inbox.inbox_parked"), REMEDIES)
        self.assertEqual(function.database.one("SELECT count(*) FROM effect"), 1)

    @for_each
    def test_by_default_a_record_waits_behind_a_parked_one_of_its_group(self, function):
        for record in ("deposit", "ann", '{"does": "is poison"}'), ("closing", "ann", "{}"):
            self.assertEqual(function.invoke(kinesis(record), consumer="accounts"), {"batchItemFailures": []})
        self.assertEqual(function.database.one("SELECT count(*) FROM effect"), 0, function.logged())

    @for_each
    def test_nothing_is_written_if_the_default_is_read_only(self, function):
        function = self.with_default(function, "default_transaction_read_only = on")
        for form in "createInbox", "bulk", "exactlyOnce":
            for event in {"Records": [message()]}, kinesis((form, "a", "no JSON")):
                self.assertNotEqual(function.invoke(event, form=form, options={"failureLog": True}), {"batchItemFailures": []})
        self.assertIn("SET default_transaction_read_only = off", str(function.invoke({"Records": [message()]})) + function.logged())
        for table in "effect", "lambda_inbox.inbox", "lambda_inbox.inbox_parked", "lambda_inbox.inbox_failure":
            self.assertEqual(function.database.one(f"SELECT count(*) FROM {table}"), 0, table)

    @for_each
    def test_a_shorter_statement_timeout_stays(self, function):
        function = self.with_default(function, "statement_timeout = '7s'")
        show = "INSERT INTO effect SELECT current_setting('statement_timeout')"
        for form in "createInbox", "bulk", "exactlyOnce":
            self.assert_back(function, [message("runs", sql=[show], after=show)], [], form=form, seconds=120)
        self.assertEqual(function.database.one("SELECT count(*) FROM effect WHERE id = '7s'"), 3)

    @for_each
    def test_an_invalid_parameter_stays_out_of_the_log(self, function):
        zone = runs("SELECT now() AT TIME ZONE reverse('selsaem')")
        search = runs("SELECT to_tsquery(reverse('hsar selsaem'))")
        self.assert_back(function, [zone, search], [zone, search])
        self.assertIn("time zone", function.report(zone)["reason"])
        self.assertIn("syntax error in tsquery", function.report(search)["reason"])
        self.assertNotIn("measles", function.logged())
