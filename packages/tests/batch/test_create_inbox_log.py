"""createInbox's log and metrics have the fields and words of Rust's."""

from datetime import datetime

from support.create_inbox import SideBySide, for_each, message

# For a good message, its repeat, a failure and poison.
EXPECTED = [
    ("debug", "record done", "processed"),
    ("info", "duplicate skipped", "duplicate"),
    ("warn", "record reported to SQS", "failed"),
    ("warn", "record reported to SQS", "poison"),
    ("error", "the handler has a bug", "failed"),
]


class Log(SideBySide):
    def deliver(self, function, **options):
        batch = [message(id="a"), message(id="a"), message("fails", id="b"), message("is poison", id="c"), message("rolls back", id="d")]
        self.assert_back(function, batch, batch[2:], options=options | {"key": "/id"})
        return batch

    def assert_lines(self, lines, batch, expected):
        lines = [line for line in lines if line.get("outcome")]
        self.assertEqual([(line["level"].lower(), line["message"], line["outcome"]) for line in lines], expected)
        about = [("payments", it["messageId"], key) for it, key in zip(batch, "aabcd")]
        self.assertEqual([(line["consumer"], line["message_id"], line["key"]) for line in lines], about[-len(expected) :])
        self.assertEqual({line["scope"] for line in lines}, {"/id"})

    def json_lines(self, function):
        return [line["fields"] | {"level": line["level"]} for line in function.lines("fields")]

    @for_each
    def test_each_line_is_json(self, function):
        batch = self.deliver(function)
        self.assert_lines(self.json_lines(function), batch, EXPECTED[1:])
        self.assertEqual((len(function.lines("fields")), function.consumer.logged()), (len(function.printed), ""))
        for line in function.lines("fields"):
            self.assertIsNotNone(datetime.fromisoformat(line["timestamp"].replace("Z", "+00:00")).tzinfo)

    @for_each
    def test_the_level_is_that_of_the_function(self, function):
        for level, expected in ("DEBUG", EXPECTED), ("WARN", EXPECTED[2:]):
            function.forget()
            other = self.start(function, AWS_LAMBDA_LOG_LEVEL=level)
            batch = self.deliver(other)
            self.assert_lines(self.json_lines(other), batch, expected)

    @for_each
    def test_a_logger_of_the_user_gets_each_line_instead(self, function):
        batch = self.deliver(function, logger=True)
        self.assert_lines([line["own"] for line in function.lines("own")], batch, EXPECTED)
        self.assertEqual(function.lines("fields"), [])

    @for_each
    def test_outcomes_are_counted_on_lambda(self, function):
        on_lambda = self.start(function, AWS_LAMBDA_FUNCTION_NAME="till")
        self.deliver(on_lambda)
        (line,) = on_lambda.lines("_aws")
        counts = {name.removeprefix("lambda_inbox.inbox."): count for name, count in line.items() if name.startswith("lambda_inbox.")}
        self.assertEqual(counts, {"processed": 1, "duplicates": 1, "failed": 2, "poison": 1, "boundary_violations": 1})

    @for_each
    def test_a_message_that_did_not_start_has_the_reason_that_applies_to_it(self, function):
        batch = [message("fails", group="g"), message(group="g"), message(group="h")]
        self.assert_back(function, batch, batch[:2])
        self.assertRegex(function.report(batch[1])["reason"], "^an earlier message of its group did not finish")
        self.assertNotIn("time", function.report(batch[1])["reason"])
        late = message(group="g")
        self.assert_back(function, [late], [late], seconds=0.9, still_clock=True)
        self.assertEqual(function.report(late)["reason"], "too little time was left to start it")

    @for_each
    def test_exactly_once_has_the_same_outcomes_for_a_permanent_error_and_its_group(self, function):
        batch = [message("is poison", group="g"), message(group="g")]
        self.assert_back(function, batch, batch, form="exactlyOnce", options={"logger": True})
        lines = [line["own"] for line in function.lines("own") if line["own"].get("outcome")]
        self.assertEqual([line["outcome"] for line in lines], ["poison", "not_started"])
        self.assertEqual(lines[0]["reason"], "there is no such currency")
        self.assert_back(function, batch, batch, form="exactlyOnce")
        self.assertEqual([function.report(it)["outcome"] for it in batch], ["poison", "not_started"])

    @for_each
    def test_only_a_hundred_messages_that_did_not_start_get_a_line(self, function):
        batch = [message("fails", group="g") for _ in range(150)]
        self.assert_back(function, batch, batch)
        outcomes = [line["fields"].get("outcome") for line in function.lines("fields")]
        self.assertEqual((outcomes.count("failed"), outcomes.count("not_started")), (1, 100))
