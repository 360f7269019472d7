"""What the cases of tests/conformance cannot say: wrong options, key functions, schemas and middleware."""

import base64
import dataclasses
import hashlib
import itertools
import json
import os
import re
import subprocess
import sys
import traceback
import tracemalloc
import unittest
import uuid
from typing import Annotated

import psycopg
from aws_lambda_powertools.utilities.data_classes import KinesisStreamEvent, SQSEvent, event_source
from aws_lambda_powertools.utilities.parser import envelopes, event_parser, models
from pydantic import BaseModel, ConfigDict, Field, TypeAdapter, ValidationError, field_validator
from pydantic_core import SchemaError
from support import MODULES, ROOT, TESTS, Database
from support.events import encode, kafka, kinesis

sys.path.insert(0, str(ROOT / "packages/python"))

from lambda_inbox import Permanent, create_inbox
from lambda_inbox._core.ground.errors import first_line
from lambda_inbox._core.key.may_differ import RANGES
from lambda_inbox._core.key.strategy import Custom, DeduplicationId, JsonPointer
from lambda_inbox._core.outcome.verdict import judge
from lambda_inbox._core.record.messages import read_event
from lambda_inbox._core.record.reading import reading_of
from lambda_inbox._core.record.released_keys import FormerKey, former_keys
from lambda_inbox._core.source.body import check_schema, decode

SECRET = "s3cret"


def sqs(body, **rest):
    attributes = {"ApproximateReceiveCount": "1", "SentTimestamp": "1", "SenderId": "s", "ApproximateFirstReceiveTimestamp": "1"}
    usual = {"receiptHandle": "r", "md5OfBody": "0", "eventSource": "aws:sqs", "eventSourceARN": "arn:q", "awsRegion": "eu-west-1"}
    return {"Records": [usual | {"messageId": "m", "body": body, "attributes": attributes, "messageAttributes": {}} | rest]}


def sns(message, **rest):
    return json.dumps({"Type": "Notification", "MessageId": "n", "TopicArn": "t", "Message": message} | rest)


def first(event, **options):
    return read_event(event, reading_of(**options))[0][0]


class Order(BaseModel):
    model_config = ConfigDict(strict=True, extra="forbid")

    id: uuid.UUID = Field(alias="orderId")
    cards: dict[str, list[int]] = {}
    note: str = ""

    @field_validator("note")
    @classmethod
    def look_up(cls, note):
        raise ConnectionError(note)


class Reading(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database()
        cls.addClassCleanup(cls.database.drop)

    def test_node(self):
        command = ["node", "--test", TESTS / "node/reading.test.js"]
        variables = os.environ | {"NODE_PATH": MODULES, "DATABASE_URL": self.database.url}
        result = subprocess.run(command, env=variables, capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)

    def test_the_packages_escape_the_characters_that_rust_escapes(self):
        rust = (ROOT / "crates/lambda-inbox-store/src/key/path_list.rs").read_text().partition("static ESCAPED")[2]
        node = (ROOT / "packages/node/core/key/may-differ.js").read_text().partition("RANGES = `")[2].partition("`")[0].split()
        self.assertEqual(list(itertools.accumulate(map(int, RANGES))), [int(it, 16) for it in re.findall(r"0x\w+", rust)])
        self.assertEqual(node, RANGES)

    def test_a_wrong_option_is_refused_at_the_start(self):
        cases = [
            ({"key": "order.id"}, "looks like /order/id"),
            ({"key": len}, r"Custom\(scope, function\)"),
            ({"key": Custom("", len)}, "scope"),
            ({"key": JsonPointer("/id", "s", "/type")}, "either scope or scope_at"),
            ({"key": "/id", "attribute": "ref"}, "either key or attribute"),
            ({"unwrap": "sns"}, "must list"),
            ({"may_differ": ["/items/0/at"]}, "names no field"),
        ]
        for options, text in cases:
            with self.subTest(options), self.assertRaisesRegex((TypeError, ValueError), text):
                reading_of(**options)
        for schema in dataclasses.make_dataclass("Plain", ["id"]), list[Order], {"type": "object"}:
            self.assertRaisesRegex(TypeError, "TypeAdapter", check_schema, schema)
        for schema in Order, TypeAdapter(list[Order]), len:
            check_schema(schema)

    def test_a_key_function_gets_the_decoded_body_and_the_attributes_of_sns(self):
        key = Custom("orders", lambda message: f"{message.attributes['shop']}/{message.body['id']}")
        event = sqs(sns('{"id":9007199254740993}', MessageAttributes={"shop": {"Type": "String", "Value": "north"}}))
        message = first(event, key=key, unwrap=["sns"])
        self.assertEqual((message.key.source, message.key.id), ("orders", "north/9007199254740993"))
        self.assertIs(message.raw, event["Records"][0])
        self.assertEqual(first(sqs("7;x"), key=Custom("s", lambda message: int(message.text[0]))).key.id, "7")

    def test_a_key_function_without_a_usable_result_makes_poison_and_its_error_is_not_quoted(self):
        key = Custom("s", lambda message: int(message.body["big"]) if "big" in message.body else message.body.get("id"))
        cases = [
            ('{"id":1e30}', "type float"),
            ('{"id":true}', "type bool"),
            ("{}", "returned nothing"),
            ('{"id":" "}', "white space"),
            ('{"big":"s3cret"}', "raised ValueError"),
            ("s3cret", "not JSON"),
            (sns('{"id":"s3cret"}'), 'add "sns" to the option unwrap'),
        ]
        for body, text in cases:
            message = first(sqs(body), key=key)
            self.assertEqual(judge(message, None).outcome, "poison")
            self.assertIn(text, str(message.state.error))
            self.assertNotIn(SECRET, str(message.state.error))

    def test_a_body_that_is_too_deep_for_its_key_is_poison_and_the_reason_mentions_nesting(self):
        message = first(sqs('{"id": 1, "tree": ' + 200_000 * "[" + 200_000 * "]" + "}"), key=JsonPointer("/id"))
        self.assertEqual(judge(message, None).outcome, "poison")
        self.assertIn("nested too deeply", str(message.state.error))

    def test_the_handler_of_exactly_once_still_gets_the_test_message_of_s3(self):
        event = sqs('{"Service":"Amazon S3","Event":"s3:TestEvent"}')
        options = [{}, {"attribute": "ref"}, {"key": "/id"}, {"unwrap": ["sns"]}, {"handles_s3_test_events": False}]
        self.assertEqual([first(event, **it).is_ignored for it in options], [False, False, True, True, True])

    def test_a_hash_of_the_body_was_a_key_before_but_only_for_the_delivery_that_stored_it(self):
        reading = reading_of(key=DeduplicationId())
        for id in hashlib.md5(b"tea").hexdigest(), base64.b64encode(hashlib.sha256(b"tea").digest()).decode():
            [message], _ = read_event(sqs("tea", attributes={"MessageGroupId": "g", "MessageDeduplicationId": id}), reading)
            self.assertIn("is a hash of the body", message.key.advice)
            self.assertEqual(former_keys(message, reading), [FormerKey("q/g", id, ["m"])])

    def test_a_former_key_is_one_that_a_release_can_have_stored(self):
        def former_of(id, **options):
            message = first(sqs(json.dumps({"id": id}), messageAttributes={"ref": {"stringValue": id}}), **options)
            return [it.id for it in former_keys(message, reading_of(**options))]

        self.assertEqual([former_of(id, attribute="ref") for id in ("\t", "!" * 513)], [["\t"], []])
        self.assertEqual([former_of(id, key="/id") for id in ("\t", "!" * 513)], [[], []])

    def test_a_long_or_deep_body_has_a_key_and_a_fingerprint_unless_python_cannot_read_it(self):
        part = hashlib.sha256(b'[["odd"]]{"id":7}').hexdigest()
        for odd in "[" * 500 + '"]"' + "]" * 500, json.dumps('\\"' * 250_000):
            event = f'{{"id":"e","source":"s","detail-type":"t","detail":{{"odd":{odd},"id":7}}}}'
            message = first(sqs(event), key="/id", may_differ=["/odd"], unwrap=["event_bridge"])
            self.assertEqual((message.key.id, message.fingerprint[66:]), ("7", part))
        deep = '{"id":7,"odd":' + "[" * 200_000 + "]" * 200_000 + "}"
        self.assertEqual(judge(first(sqs(deep), key="/id"), None).outcome, "poison")
        self.assertEqual(first(sqs(deep), needs_text=True).fingerprint, "01" + hashlib.sha256(deep.encode()).hexdigest())

    def refusal(self, message, *arguments):
        """The error's type, and all that a traceback would print."""
        try:
            return decode(message, *arguments)
        except (Permanent, RuntimeError) as error:
            self.assertNotIn(SECRET, traceback.format_exc())
            return f"{type(error).__name__}: {error}"

    def test_a_body_that_does_not_fit_is_named_by_its_fields_and_never_by_its_values(self):
        message = first(sqs(json.dumps({"orderId": SECRET, "cards": {SECRET: [1, SECRET]}, SECRET: 1})))
        for schema in Order, TypeAdapter(Order):
            places = self.refusal(message, schema).removeprefix("Permanent: the body does not fit the schema: ").split(", ")
            self.assertCountEqual(places, ["/orderId (uuid_parsing)", "/cards/*/1 (int_type)", "/* (extra_forbidden)"])
        self.assertRegex(self.refusal(first(sqs("{}")), Order.model_validate), r"^Permanent.*/orderId \(missing\)")

    def peak_memory(self, function):
        """The function's result, and the most bytes that Python held for it. pydantic's own memory is not counted."""
        tracemalloc.start()
        try:
            return function(), tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()

    def test_very_many_invalid_fields_are_only_counted(self):
        def order(cards):
            return first(sqs(json.dumps({"orderId": str(uuid.uuid4()), "cards": {"visa": [None] * cards}})))

        self.assertRegex(self.refusal(order(1000), Order), r"/cards/\*/2 \(int_type\), and 997 more$")
        message = order(30_000)
        refusal, peak = self.peak_memory(lambda: self.refusal(message, Order))
        self.assertLess(peak, 3_000_000)
        self.assertEqual(refusal, "Permanent: the body does not fit the schema: 30000 errors, which are too many to list")

    def test_the_reason_for_a_handlers_own_validation_error_takes_little_memory(self):
        for count in 1, 30_000:
            with self.assertRaises(ValidationError) as raised:
                TypeAdapter(list[int]).validate_python([None] * count)
            reason, peak = self.peak_memory(lambda: first_line(raised.exception))
            self.assertLess(peak, 1_000_000)
            self.assertEqual(reason, "ValidationError: " + str(raised.exception).splitlines()[0])

    def test_the_reason_for_an_invalid_schema_keeps_its_message(self):
        with self.assertRaises(SchemaError) as raised:
            TypeAdapter(Annotated[str, Field(pattern="(")])
        self.assertEqual(first_line(raised.exception), "SchemaError: " + str(raised.exception).splitlines()[0])

    def test_a_strict_model_reads_json_and_only_a_broken_validator_is_retried(self):
        id = uuid.uuid4()
        self.assertEqual(decode(first(sqs(f'\ufeff{{"orderId":"{id}"}}')), Order).id, id)
        message = first(sqs(json.dumps({"orderId": str(id), "note": SECRET})))
        self.assertRegex(self.refusal(message, Order), "^RuntimeError.*ConnectionError")
        self.assertRegex(self.refusal(message, lambda body: int(body["note"])), "^Permanent.*ValueError")
        self.assertRegex(self.refusal(first(sqs("NaN")), TypeAdapter(float)), "^Permanent.*not JSON")
        self.assertEqual(decode(first(sqs("tea")), len, False), 3)

    def test_a_tombstone_is_none_and_a_binary_body_is_no_json(self):
        tombstone, binary = first(kafka({"value": None})), first(kafka({"value": encode(b"\xff")}))
        self.assertIsNone(decode(tombstone))
        self.assertIn("tombstone", self.refusal(tombstone, Order))
        self.assertIn('read record["bytes"], with json=False', self.refusal(binary))

    def test_without_json_the_handler_can_read_the_bytes_of_a_binary_body_and_of_its_key(self):
        seen = []

        def handle(message, tx):
            self.assertRaisesRegex(Permanent, "not UTF-8", lambda: message.body)
            seen.extend([message.record["bytes"], message.kafka_key])

        with psycopg.connect(self.database.url, autocommit=True) as connection:
            create_inbox("python", lambda: connection, json=False).handler(handle)(kafka({"key": "AP4=", "value": encode(b"\xff")}), None)
        self.assertEqual(seen, [b"\xff", b"\0\xfe"])

    def test_plain_words_in_place_of_base64_are_refused_and_json_without_padding_is_poison(self):
        def event(*texts):
            return kafka(*({"value": text} for text in texts))

        for texts in ["hello"], ["USA"], ["no base64"], ["hello", "ZERO"], ["hello", "you", "aGVsbG8gYWxs"]:
            self.assertRaisesRegex(TypeError, "remove that middleware", first, event(*texts))
        self.assertIn("not base64", str(first(event("WzEyXQ")).state.error))

    def test_a_list_from_a_pipe_is_not_blamed_on_a_middleware(self):
        self.assertRaisesRegex(TypeError, "not from SQS", first, sqs("{}")["Records"])

    def test_behind_powertools_an_event_is_used_or_refused_and_never_poison(self):
        def function(event, context=None):
            return first(event, needs_text=True).record["body"]

        stream = kinesis(("e", "p", '{"id":7}'))
        stream["Records"][0] |= {"eventVersion": "1.0", "eventName": "aws:kinesis:record", "invokeIdentityArn": "a", "awsRegion": "r"}
        stream["Records"][0]["kinesis"] |= {"kinesisSchemaVersion": "1.0", "sequenceNumber": "1"}
        for event, data_class in (sqs('{"id":7}'), SQSEvent), (stream, KinesisStreamEvent):
            self.assertEqual(event_source(data_class=data_class)(function)(event, None), '{"id":7}')

        parsed = models.KinesisDataStreamModel(**stream)
        calls = [
            lambda: event_parser(model=models.SqsModel)(function)(sqs("{}"), None),
            lambda: event_parser(model=Order, envelope=envelopes.SqsEnvelope)(function)(sqs(f'{{"orderId":"{uuid.uuid4()}"}}'), None),
            lambda: function(parsed.model_dump()),
            lambda: function(parsed.model_dump(mode="json")),
            lambda: function(sqs({"id": 7})),
        ]
        for call in calls:
            self.assertRaisesRegex(TypeError, "remove that middleware", call)
        message = first(sqs({"id": 7}))
        self.assertEqual((message.key.id, message.fingerprint), ("m", None))
