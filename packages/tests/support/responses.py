"""Runs the cases of tests/conformance/responses on any engine."""

from contextlib import suppress

from support import conformance

VARIABLE = "LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES"


def cases_for(engine):
    return [case for case in conformance("responses/declared") if engine in case.get("engines", [engine])]


def variables_of(case):
    return {"AWS_LAMBDA_INITIALIZATION_TYPE": case["initialization_type"], VARIABLE: case["declared"]}


def check_case(test, case, function, process, healthy, failing, **setup):
    """Sends the case's event, and returns how often the healthy message should have run."""
    event = {"Records": [healthy, failing]} | case.get("event", {})
    if case["expected"] == "exits":
        # `Function.invoke` raises this if the process ends.
        with suppress(AssertionError):
            function.invoke(event, **setup)
        test.assertEqual(process.wait(60), 1, case["name"])
        test.assertRegex(function.logged(), f"ERROR.*enable ReportBatchItemFailures.*{VARIABLE}=on", case["name"])
        return 0
    answer = function.invoke(event, **setup)
    if case["expected"] == "processes":
        test.assertEqual(answer, {"batchItemFailures": [{"itemIdentifier": failing["messageId"]}]}, case["name"])
        return 1
    if case["expected"] == "simulates_outage":
        test.assertIn("simulated this outage", answer.get("error", ""), case["name"])
        test.assertNotIn("inbox.outages", function.logged())
    else:
        test.assertIn("batchItemFailures", answer, case["name"])
    return 0
