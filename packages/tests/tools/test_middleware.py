"""Middy and Powertools, around and behind both forms: the real error is logged, and booked messages do not come back."""

import io
import json
import uuid

from aws_lambda_powertools import Logger
from aws_lambda_powertools.utilities.batch import BatchProcessor, EventType, process_partial_response
from aws_lambda_powertools.utilities.data_classes import KinesisStreamEvent, SQSEvent, event_source
from aws_lambda_powertools.utilities.parser import event_parser
from aws_lambda_powertools.utilities.parser.models import KinesisDataStreamModel, SqsModel
from support import forms
from support.forms import book, outcomes

# isort: split
from lambda_inbox.testing import LambdaContext, batch_of, deliver, deliver_twice, kinesis_event, sqs_event


def good_and_bad():
    return batch_of(sqs_event({"id": "a"}), sqs_event({"id": "bad"}))


class Node(forms.InNode):
    def test_middy_and_powertools(self):
        self.passes("middleware.test.js")


class EachForm:
    def only_the_bad_one_comes_back(self, function):
        self.assertEqual(outcomes(deliver_twice(function, good_and_bad())), ["processed", "failed, retried", "duplicate", "failed, retried"])
        self.assertEqual(self.booked(), ["a"])

    def test_the_real_error_is_logged_from_behind_the_batch_processor(self):
        processor = BatchProcessor(EventType.SQS)
        function = self.form(lambda body, tx, record: process_partial_response({"Records": [record]}, lambda record: book(body, tx), processor))
        self.only_the_bad_one_comes_back(function)
        function(good_and_bad(), LambdaContext())
        self.assertIn("LookupError: the real error", self.log.getvalue())

    def test_the_logger_gets_the_real_error_with_the_requests_id(self):
        stream, event, context = io.StringIO(), good_and_bad(), LambdaContext()
        logger = Logger(str(uuid.uuid4()), stream=stream)
        logger.inject_lambda_context(self.form(book, logger=logger))(event, context)
        [line] = [json.loads(line) for line in stream.getvalue().splitlines() if "the real error" in line]
        self.assertEqual((line["function_request_id"], line["message_id"]), (context.aws_request_id, event["Records"][1]["messageId"]))
        self.assertEqual(self.log.getvalue(), "")

    def test_the_data_classes_are_used(self):
        self.only_the_bad_one_comes_back(event_source(self.form(book), data_class=SQSEvent))
        function = event_source(self.form(book), data_class=KinesisStreamEvent)
        self.assertEqual(outcomes(deliver(function, kinesis_event({"id": "b"}))), ["processed"])

    def test_a_parsed_event_is_refused_and_never_parked(self):
        for model, event in (SqsModel, good_and_bad()), (KinesisDataStreamModel, kinesis_event({"id": "a"})):
            with self.assertRaisesRegex(TypeError, "middleware"):
                deliver(event_parser(self.form(book), model=model), event)
        self.assertEqual(self.database.query("TABLE lambda_inbox.inbox_parked"), [])


class ExactlyOnce(EachForm, forms.ExactlyOnceForm):
    pass


class CreateInbox(EachForm, forms.CreateInboxForm):
    pass
