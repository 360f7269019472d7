"""A variable either works or is named in one warning, and a setup that cannot be safe is refused at the start."""

import json
from contextlib import closing

import psycopg
from support import emulator
from support.commands import command
from support.create_inbox import SideBySide, for_each, message
from support.publishers import Gateway

BAD_VALUES = {
    "LAMBDA_INBOX_SCHEMA": 'a"; --',
    "LAMBDA_INBOX_PARK_AFTER_S": "soon",
    "LAMBDA_INBOX_MISMATCH_POLICY": "ignore",
    "LAMBDA_INBOX_FAILURE_LOG": "perhaps",
    "LAMBDA_INBOX_CLAIM_WAIT_MS": "-1",
    "LAMBDA_INBOX_RETRY_PAUSE_MAX_S": "1h30",
    "LAMBDA_INBOX_SEND_OUTBOX": "perhaps",
}


class Setup(SideBySide):
    @for_each
    def test_variables_work_without_a_warning_and_an_option_wins(self, function):
        values = {"SCHEMA": "Other", "MISMATCH_POLICY": "skip", "FAILURE_LOG": "on", "LAYOUT": "keyed", "ONE_FLUSH": ""}
        variables = {f"LAMBDA_INBOX_{name}": value for name, value in values.items()}
        migrated = command("psycopg", "migrate", DATABASE_URL=function.database.url, **variables)
        self.assertEqual(migrated.returncode, 0, migrated.stderr)
        other = self.start(function, **variables)
        first, changed, bad = message(id=1, amount=5), message(id=1, amount=6), message("fails", id=2)
        failures = """SELECT count(*) FROM "Other".inbox_failure WHERE outcome = 'failed'"""
        self.assert_back(other, [first, changed, bad], [bad], options={"key": "/id"})
        self.assert_back(other, [first, changed, bad], [changed, bad], options={"key": "/id", "mismatch": "report", "failureLog": False})
        self.assert_booked(other, first, schema='"Other"')
        self.assertEqual(other.database.one(failures), 1)
        self.assertEqual([it for it in other.warnings() if "outcome" not in it], [])

    @for_each
    def test_a_claim_waits_as_long_as_its_variable_says(self, function):
        patient = self.start(function, LAMBDA_INBOX_CLAIM_WAIT_MS="20000")
        held = message()
        self.assert_back(patient, [], [])
        with closing(psycopg.connect(function.database.url, autocommit=True)) as other:
            # The server ends this transaction long after the usual wait.
            other.execute("BEGIN; SET idle_in_transaction_session_timeout = 1500")
            other.execute("SELECT lambda_inbox.claim('payments', %s)", [held["messageId"]])
            self.assert_back(patient, [held], [])
        self.assert_booked(patient, held)

    @for_each
    def test_the_variables_for_sqs_work_with_a_client(self, function):
        for sends, expected in ("on", ["hello"]), ("off", []):
            gateway = Gateway()
            self.addCleanup(gateway.server_close)
            self.addCleanup(gateway.shutdown)
            variables = {"LAMBDA_INBOX_SEND_OUTBOX": sends, "LAMBDA_INBOX_RETRY_PAUSE_MAX_S": "100"}
            other = self.start(function, **variables, **emulator.variables(gateway.url))
            own, next_one = emulator.Queue(VisibilityTimeout=30), emulator.Queue()
            own.send(message("fails")["body"])
            (bad,) = own.receive()
            bad["attributes"]["ApproximateReceiveCount"] = "3"
            self.assert_back(
                other, [bad, message("publishes", to=next_one.arn, text="hello")], [bad], options={"sqs": True}, still_clock=True
            )
            self.assertEqual([it["body"] for it in next_one.drain()], expected)
            pauses = [it["VisibilityTimeout"] for entries in gateway.entries("ChangeMessageVisibilityBatch") for it in entries]
            # Without the limit it would be 360 s at least.
            self.assertEqual([75 <= pause <= 100 for pause in pauses], [True], other.logged())
            self.assertEqual([it for it in other.warnings() if "outcome" not in it], [])

    @for_each
    def test_the_variable_alone_sends_the_outbox_to_queues_and_topics(self, function):
        queue, subscriber = emulator.Queue(), emulator.Queue()
        topic = emulator.topic(subscriber, is_raw=True)
        other = self.start(function, LAMBDA_INBOX_SEND_OUTBOX="on", **emulator.variables())
        self.assert_back(other, [message("publishes", to=arn, text="hello") for arn in (queue.arn, topic)], [], still_clock=True)
        self.assertEqual([it["body"] for it in queue.drain() + subscriber.drain()], ["hello", "hello"], other.logged())
        self.assertEqual(other.warnings(), [])

    @for_each
    def test_variables_without_effect_are_named_in_one_warning(self, function):
        values = {"FAILURE_LOGG": "on", "DB_HOST": "private-text", "LAYOUT": "time-ordered", "RETRY_PAUSE_MAX_S": "60"}
        variables = {f"LAMBDA_INBOX_{name}": value for name, value in values.items()}
        other = self.start(function, **variables)
        for consumer in "payments", "receipts":
            self.assert_back(other, [message()], [], consumer=consumer)
        self.assertEqual(len(other.warnings()), 1, other.logged())
        for name in variables:
            self.assertIn(name, str(other.warnings()))
        self.assertNotIn("private-text", other.logged())

    @for_each
    def test_a_bad_value_is_an_error_at_the_start(self, function):
        for name, value in BAD_VALUES.items():
            options = {"sqs": True} if "PAUSE" in name else {}
            self.assertIn(name, self.start(function, **{name: value}).invoke(None, options=options).get("error", ""))

    @for_each
    def test_the_variable_for_poison_messages_needs_a_client_and_at_least_one_second(self, function):
        name = "LAMBDA_INBOX_POISON_RETRY_S"
        gateway = Gateway()
        self.addCleanup(gateway.server_close)
        self.addCleanup(gateway.shutdown)
        self.assertIn(name, self.start(function, **{name: "0"}).invoke(None, options={"sqs": True}).get("error", ""))

        other = self.start(function, **{name: " 4\r"}, **emulator.variables(gateway.url))
        queue = emulator.Queue(RedrivePolicy=json.dumps({"deadLetterTargetArn": emulator.Queue().arn, "maxReceiveCount": "5"}))
        queue.send("<order/>")
        (poison,) = queue.receive()
        self.assert_back(other, [poison], [poison], options={"sqs": True}, still_clock=True)
        self.assertEqual([entry["VisibilityTimeout"] for (entry,) in gateway.entries("ChangeMessageVisibilityBatch")], [4])

        self.assert_back(other, [message()], [], consumer="receipts")
        self.assertRegex(str(other.warnings()), f"{name}.*requires the option sqs")

    @for_each
    def test_a_bad_option_is_an_error_at_the_start(self, function):
        for name, value in ("mismatch", "ignore"), ("concurrency", 0), ("unwrap", ["kafka"]), ("key", "order.id"), ("keys", "/id"):
            self.assertRegex(function.invoke(None, options={name: value}).get("error", ""), f"{name}|pointer")

    @for_each
    def test_what_cannot_give_each_message_a_transaction_is_refused_at_the_start(self, function):
        for client in "one connection", "an open transaction", "a url":
            error = function.invoke(None, client=client).get("error", "")
            self.assertRegex(error, "(?i)pool|engine|give it the client", client)
            self.assertNotIn(function.database.url, error)
