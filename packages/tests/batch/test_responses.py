"""When a function may list failed messages. Runs the cases of tests/conformance/responses through both packages."""

import unittest

from support import conformance, record
from support.create_inbox import SideBySide, for_each, ids, message
from support.redis_mailer import NODE, PYTHON, WithRedis

CASES = conformance("responses/declared")
VARIABLE = "LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES"
FIX = rf"1 message\(s\) need redelivery.*enable ReportBatchItemFailures.*{VARIABLE}=on"
UNDECLARED = {"AWS_LAMBDA_INITIALIZATION_TYPE": "on-demand"}


def variables_of(case):
    return {"AWS_LAMBDA_INITIALIZATION_TYPE": case["initialization_type"], VARIABLE: case["declared"]}


def third_delivery(*records):
    return [it | {"attributes": it["attributes"] | {"ApproximateReceiveCount": "3"}} for it in records]


def check_answer(test, case, answer, failing):
    if case["lists_failures"]:
        test.assertEqual(answer, {"batchItemFailures": [{"itemIdentifier": failing["messageId"]}]}, case["name"])
    else:
        test.assertRegex(answer.get("error", ""), FIX, case["name"])


class OnPostgres(SideBySide):
    @for_each
    def test_a_failed_message_fails_the_invocation_unless_lambda_reads_the_response(self, like):
        for case in CASES:
            function = self.start(like, **variables_of(case))
            for form in "short", "released", "bulk":
                function.forget()
                healthy, failing = message(), message("is poison")
                check_answer(self, case, function.invoke({"Records": [healthy, failing]}, form=form), failing)
                self.assert_booked(function, healthy)

                # Postponing the second message helps only if the response can acknowledge the first.
                postponed = function.deliver(*third_delivery(healthy, failing | {"body": "{}"}), form=form)
                self.assertEqual(postponed, ids(failing) if case["lists_failures"] else [], case["name"])
                self.assertNotIn("no effect", function.logged())

    @for_each
    def test_an_invalid_value_fails_at_the_start(self, like):
        function = self.start(like, **{VARIABLE: "ReportBatchItemFailures"})
        self.assertIn(f"{VARIABLE} must be on or off", function.invoke(None)["error"])

    @for_each
    def test_a_duplicate_that_cannot_be_acknowledged_does_not_hide_an_outage(self, like):
        database, committed = self.new_database(), message()
        self.assertEqual(self.start(like, database).deliver(committed), [])
        database.connection.execute(f"ALTER DATABASE {database.name} SET default_transaction_read_only = on")
        answer = self.start(like, database, **UNDECLARED).invoke({"Records": third_delivery(committed, message())})
        self.assertIn("read-only", answer["error"])


class OnRedis(WithRedis):
    def test_a_failed_message_fails_the_invocation_unless_lambda_reads_the_response(self):
        def check(package):
            for case in CASES:
                mailer = self.start(package, variables=variables_of(case))
                healthy, failing = record(), record("fails")
                check_answer(self, case, mailer.invoke({"Records": [healthy, failing]}), failing)
                postponed = mailer.deliver(third_delivery(healthy, failing | {"body": ""}))
                self.assertEqual(postponed, ids(failing) if case["lists_failures"] else [], case["name"])
                self.assertEqual(mailer.sent().count(healthy["messageId"]), 1)

        self.each([NODE, PYTHON], check)


if __name__ == "__main__":
    unittest.main()
