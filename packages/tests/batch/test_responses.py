"""When a function may process a batch. Runs the cases of tests/conformance/responses through both packages."""

import unittest

from support import record
from support.create_inbox import SideBySide, for_each, message
from support.redis_mailer import NODE, PYTHON, WithRedis
from support.responses import VARIABLE, cases_for, check_case, variables_of


class OnPostgres(SideBySide):
    @for_each
    def test_no_message_runs_unless_lambda_reads_the_response(self, like):
        for case in cases_for("postgres"):
            function = self.start(like, **variables_of(case))
            for form in "createInbox", "exactlyOnce", "bulk":
                if function.consumer.process.poll() is not None:
                    function = self.start(like, **variables_of(case))
                function.forget()
                healthy, failing = message(), message("is poison")
                runs = check_case(self, case, function, function.consumer.process, healthy, failing, form=form)
                self.assertEqual(function.sql("SELECT FROM effect WHERE id = %s", healthy["messageId"]).rowcount, runs, case["name"])
                self.assertNotIn("no effect", function.logged())

    @for_each
    def test_an_unusable_database_does_not_turn_the_exit_into_an_error_that_a_wrapper_could_catch(self, like):
        database = self.new_database()
        case = next(case for case in cases_for("postgres") if case["expected"] == "exits")
        function = self.start(like, database, **variables_of(case))
        database.connection.execute("DROP SCHEMA lambda_inbox CASCADE")
        check_case(self, case, function, function.consumer.process, message(), message())

    @for_each
    def test_an_invalid_value_fails_at_the_start(self, like):
        function = self.start(like, **{VARIABLE: "ReportBatchItemFailures"})
        self.assertIn(f"{VARIABLE} must be on or off", function.invoke(None)["error"])


class OnRedis(WithRedis):
    def test_no_message_runs_unless_lambda_reads_the_response(self):
        def check(package):
            for case in cases_for("redis"):
                mailer = self.start(package, variables=variables_of(case))
                healthy, failing = record(), record("fails")
                runs = check_case(self, case, mailer, mailer.process, healthy, failing)
                self.assertEqual(mailer.sent().count(healthy["messageId"]), runs, case["name"])

        self.each([NODE, PYTHON], check)


if __name__ == "__main__":
    unittest.main()
