"""The helper for users' tests, in both packages."""

import io
import os
from contextlib import redirect_stderr

import psycopg
from support import forms
from support.forms import book, outcomes

# isort: split
from lambda_inbox import create_inbox
from lambda_inbox.testing import (
    LambdaContext,
    Published,
    Result,
    batch_of,
    create_database,
    deliver,
    deliver_twice,
    deliver_with_failure,
    event_bridge_envelope,
    kinesis_event,
    sns_envelope,
    sqs_event,
)


class Node(forms.InNode):
    def test_the_helper(self):
        self.passes("testing.test.js")


class EachForm:
    def test_each_message_has_its_outcome_and_its_reason(self):
        results = deliver_twice(self.form(book), batch_of(sqs_event({"id": "a"}, id="m-1"), sqs_event({"id": "bad"})))
        self.assertEqual(outcomes(results), ["processed", "failed, retried", "duplicate", "failed, retried"])
        self.assertEqual(results[0], Result("m-1", "processed", None, False))
        self.assertRegex(results[1].reason, r"\A.*the real error.*\Z")

    def test_a_failure_in_between_shows_the_write_outside_of_the_transaction(self):
        counts = []

        def careless(_body, tx, record):
            counts.append(record["attributes"]["ApproximateReceiveCount"])
            book({"id": "inside"}, tx)
            book({"id": "outside"}, self.connection)

        results = deliver_with_failure(self.form(careless), sqs_event({}))
        self.assertEqual(outcomes(results), ["failed, retried", "processed"])
        self.assertIn("test", results[0].reason)
        self.assertEqual(self.booked(), ["inside", "outside", "outside"])
        self.assertEqual(counts, ["1", "2"])

    def test_a_group_waits_for_its_failed_message_and_a_stream_retries_the_whole_batch(self):
        fifo = batch_of(*(sqs_event({"id": id}, group=group) for id, group in [("bad", "one"), ("a", "one"), ("b", "other")]))
        self.assertEqual(outcomes(deliver(self.form(book), fifo)), ["failed, retried", "not_started, retried", "processed"])
        self.assertEqual(outcomes(deliver_with_failure(self.form(book), kinesis_event({"id": "c"}))), ["failed, retried", "processed"])
        self.assertEqual(self.booked(), ["b", "c"])


class ExactlyOnce(EachForm, forms.ExactlyOnceForm):
    pass


class CreateInbox(EachForm, forms.CreateInboxForm):
    def test_a_real_failure_is_printed_and_a_planned_one_is_not(self):
        with redirect_stderr(io.StringIO()) as printed:
            deliver_with_failure(self.form(book), batch_of(sqs_event({"id": "a"}), sqs_event({"id": "bad"}, id="m-2")))
        self.assertRegex(printed.getvalue(), r"\Alambda-inbox: m-2: failed: .*the real error.*\n\Z")

    def test_the_inbox_reads_the_envelopes_and_attributes(self):
        queue = "arn:aws:sqs:us-east-1:123456789012:next.fifo"
        inbox = create_inbox("create-inbox", self.connect, unwrap=["sns", "event_bridge"], key="/id")

        @inbox.handler
        def handler(message, tx):
            inbox.publish(tx, queue, message.body, attributes=message.attributes, group=message.group)
            inbox.publish(tx, queue, "a text", group=message.group)

        in_sns = sns_envelope(event_bridge_envelope({"id": "a"}), attributes={"inner": "1"})
        results = deliver(handler, batch_of(sqs_event(in_sns, group="g", attributes={"outer": "2"}), sqs_event(in_sns)))
        self.assertEqual(outcomes(results), ["processed", "duplicate"])
        expected = [Published(queue, {"id": "a"}, {"inner": "1", "outer": "2"}, "g"), Published(queue, "a text", {}, "g")]
        self.assertEqual(self.database.take_published(), expected)
        self.assertEqual(self.database.take_published(), [])

    def test_a_wrapper_that_loses_the_response_or_the_context_is_named(self):
        handler = self.form(book)
        with self.assertRaisesRegex(RuntimeError, "no batchItemFailures"):
            deliver(lambda event, context: handler(event, context) and None, sqs_event({"id": "a"}))
        with self.assertRaisesRegex(RuntimeError, "pass the event and the context"):
            deliver(lambda event, _: handler(event, LambdaContext()), sqs_event({"id": "a"}))

    def test_a_function_on_another_database_is_refused_before_its_handler_runs(self):
        handler = create_inbox("early", lambda: psycopg.connect(self.database.url, dbname="postgres")).handler(lambda message, tx: self.fail())
        self.assertRaisesRegex(RuntimeError, "inside the block of create_database", deliver, handler, sqs_event({}))

    def test_a_dropped_database_is_gone_and_database_url_is_as_before(self):
        with create_database() as other:
            self.assertEqual(os.environ["DATABASE_URL"], other.url)
        self.assertEqual(os.environ["DATABASE_URL"], self.database.url)
        self.assertRaisesRegex(RuntimeError, "does not exist", other.query, "SELECT 1")
