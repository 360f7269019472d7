"""The option `tracer`, with OpenTelemetry's SDKs and its instrumentations of the drivers."""

import json
import unittest

from support import ROOT, Consumer, Database, emulator, record
from support.events import encode, kafka
from support.redis_server import Server

ONE_BY_ONE = "inbox", "at once", "orm", "own", "dynamodb", "redis"
PUBLISHERS = "inbox", "at once", "orm", "bulk"
SECRET = "a-private-body!"

TRACE, SPAN = "6b2f01c4" + "d7" * 12, "9e" * 8
PRODUCER, OTHER = f"00-{TRACE}-{SPAN}-01", f"00-{'12' * 16}-{'34' * 8}-00"

LINKS = json.loads((ROOT / "tests/conformance/traces/links.json").read_text())


def order(traceparent=None, **body):
    return record(json.dumps(body), attributes=traceparent and {"traceparent": traceparent})


def traceparent_of(received):
    return received["messageAttributes"].get("traceparent", {}).get("stringValue")


def in_each(*forms):
    def decorate(test):
        def run(self):
            for language in self.consumers:
                for form in forms:
                    self.language, self.form = language, form
                    with self.subTest(f"{language} {form}"):
                        test(self)

        return run

    return decorate


class Spans(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database, redis = Database(), Server()
        cls.addClassCleanup(cls.database.drop)
        cls.addClassCleanup(redis.stop)
        emulator.client("dynamodb").create_table(
            TableName="spans",
            BillingMode="PAY_PER_REQUEST",
            KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
        )
        url = emulator.endpoint()
        variables = emulator.variables(url) | {"AWS_ENDPOINT_URL_DYNAMODB": url, "REDIS_URL": redis.url}
        cls.consumers = {it: Consumer(it, "", cls.database.url, program="spans", variables=variables) for it in ("node", "python")}
        for consumer in cls.consumers.values():
            cls.addClassCleanup(consumer.stop)

    def invoke(self, event, tracer="good"):
        """Also checks that no span has a body, in any of the encodings of our queries."""
        consumer = self.consumers[self.language]
        answer = consumer.invoke({**event, "form": self.form, "tracer": tracer})
        self.assertIsNotNone(answer, consumer.logged())
        self.spans = answer.pop("spans")
        for quoted in SECRET, encode(SECRET), encode(SECRET).encode().hex():
            self.assertEqual([it for it in self.spans if quoted in json.dumps(it)], [])
        return answer

    def deliver(self, *records, fails=(), tracer="good"):
        failures = [{"itemIdentifier": it["messageId"]} for it in fails]
        self.assertEqual(self.invoke({"Records": records}, tracer), {"batchItemFailures": failures})

    def having(self, attribute):
        return [it for it in self.spans if attribute in it["attributes"]]

    def span_of(self, sent):
        [span] = [it for it in self.spans if it["attributes"].get("messaging.message.id") == sent["messageId"]]
        return span

    def parent_of(self, what, sent):
        [parent] = [it["parent"] for it in self.spans if f"{what} of {sent['messageId']}" in json.dumps(it)]
        return parent

    @in_each(*ONE_BY_ONE)
    def test_each_message_has_a_span_with_its_outcome_and_its_work(self):
        known, good, bad = order(), order(PRODUCER, note=SECRET), order(fails=SECRET)
        self.deliver(known)
        self.deliver(known, good, bad, fails=[bad])
        shared = {
            "faas.trigger": "pubsub",
            "messaging.system": "aws_sqs",
            "messaging.operation.name": "process",
            "messaging.operation.type": "process",
            "messaging.destination.name": "payments",
            "messaging.consumer.group.name": self.language,
        }
        [batch] = self.having("messaging.batch.message_count")
        self.assertEqual((batch["attributes"], batch["parent"]), (shared | {"messaging.batch.message_count": 3}, None))
        for sent, outcome, error in (known, "duplicate", {}), (good, "processed", {}), (bad, "failed", {"error.type": "failed"}):
            span, ids = self.span_of(sent), dict.fromkeys(["messaging.message.id", "lambda_inbox.key"], sent["messageId"])
            self.assertEqual((span["name"], span["kind"], span["parent"]), ("process payments", "CONSUMER", batch["id"]))
            self.assertEqual(span["attributes"], shared | ids | error | {"lambda_inbox.scope": "sqs", "lambda_inbox.outcome": outcome})
            self.assertEqual(span["links"], [PRODUCER] if sent is good else [])
        for sent in good, bad:
            for what in ["work"] if self.form in ("dynamodb", "redis") else ["work", "query"]:
                self.assertEqual(self.parent_of(what, sent), self.span_of(sent)["id"])

    @in_each("bulk")
    def test_a_set_has_a_span_and_a_large_batch_keeps_those_of_its_failures(self):
        records, bad = [order(PRODUCER), order(OTHER), *(order() for _ in range(100))], record(SECRET)
        self.deliver(*records, bad, fails=[bad])
        parent = self.parent_of("query", records[0])
        [span] = [it for it in self.spans if it["id"] == parent]
        self.assertEqual((span["attributes"]["messaging.batch.message_count"], span["links"]), (102, [PRODUCER, OTHER]))
        self.assertEqual(len(self.having("lambda_inbox.outcome")), 100)
        self.assertEqual(self.span_of(bad)["attributes"]["error.type"], "poison")

    @in_each("inbox")
    def test_which_producer_is_linked(self):
        records = [order(it["traceparent"]) | {"attributes": {"AWSTraceHeader": it["x_ray"]}} for it in LINKS]
        self.deliver(*records)
        self.assertEqual([self.span_of(it)["links"] for it in records], [[it["link"]] if it["link"] else [] for it in LINKS])

    @in_each("sns")
    def test_the_traceparent_in_an_envelope_is_linked(self):
        attributes = {"traceparent": {"Type": "String", "Value": PRODUCER}}
        self.deliver(sent := order(Type="Notification", MessageId="a", TopicArn="b", Message="{}", MessageAttributes=attributes))
        self.assertEqual(self.span_of(sent)["links"], [PRODUCER])

    @in_each("inbox")
    def test_a_failed_invocation_on_kafka_has_its_spans_and_none_quotes_a_parked_record(self):
        poison = {"value": encode(SECRET), "headers": [{"traceparent": list(PRODUCER.encode())}]}
        failing = {"value": encode('{"fails": "no"}'), "partition": 3}
        self.assertIn("are not done", self.invoke(kafka(poison, failing))["error"])
        seen = [(it["name"], it["attributes"]["messaging.system"], it["links"]) for it in self.having("faas.trigger")]
        self.assertEqual(seen, [("process orders", "kafka", links) for links in ([PRODUCER], [], [])])

    @in_each(*PUBLISHERS)
    def test_the_next_consumer_in_the_other_language_links_the_publisher(self):
        queue = emulator.Queue()
        self.deliver(sent := order(publish=[(queue.arn, {}, {})]), order())
        publisher, [received] = self.parent_of("work", sent), queue.drain()
        [self.language] = self.consumers.keys() - {self.language}
        self.deliver(received)
        self.assertEqual(self.span_of(received)["links"], [publisher])

    @in_each("inbox")
    def test_a_traceparent_is_added_only_if_there_is_room_and_the_user_has_given_none(self):
        queue, fits, too_long = emulator.Queue(), "x" * 847, "é" * 424
        given = {
            "8": dict.fromkeys("abcdefgh", 1),
            "9": dict.fromkeys("abcdefghi", 1),
            "own": {"traceparent": OTHER},
            fits: {},
            too_long: {},
        }
        self.deliver(sent := order(publish=[(queue.arn, *it) for it in given.items()]))
        ours, seen = self.span_of(sent)["id"], {it["body"]: traceparent_of(it) for it in queue.drain()}
        self.assertEqual(seen, {"8": ours, "9": None, "own": OTHER, fits: ours, too_long: None})

    @in_each("inbox", "bulk")
    def test_a_second_run_in_another_trace_publishes_a_duplicate(self):
        queue, copies = emulator.Queue(), []
        records = order(publish=[(queue.arn, {}, {})]), order()
        for tracer in None, "good", "good":
            self.database.connection.execute("DELETE FROM lambda_inbox.inbox")
            self.deliver(*records, tracer=tracer)
            copies += queue.drain()
        self.deliver(*copies)
        self.assertEqual([self.span_of(it)["attributes"]["lambda_inbox.outcome"] for it in copies], ["processed", "duplicate", "duplicate"])

        self.database.connection.execute("DELETE FROM lambda_inbox.inbox; UPDATE lambda_inbox.outbox SET status = 'skipped'")
        self.deliver(*records)
        self.assertEqual(queue.drain(), [], "what a person has skipped stays so")

    @in_each(*PUBLISHERS)
    def test_no_span_of_a_driver_quotes_a_published_body_with_or_without_the_option(self):
        queue = emulator.Queue()
        for tracer in "good", None:
            self.deliver(order(publish=[(queue.arn, SECRET, {})]), later := order(), tracer=tracer)
            self.assertEqual(bool(self.parent_of("query", later)), bool(tracer))
            self.assertEqual([(it["body"], bool(traceparent_of(it))) for it in queue.drain()], [(SECRET, bool(tracer))])

    @in_each(*ONE_BY_ONE, "bulk")
    def test_a_tracer_that_throws_changes_no_outcome(self):
        queue = emulator.Queue()
        for tracer in "cannot start", "cannot end":
            self.deliver(order(publish=[(queue.arn, {}, {})]), bad := order(fails="no"), fails=[bad], tracer=tracer)
        self.assertIn("its tracer has failed", self.consumers[self.language].logged())

    @in_each("inbox", "own", "dynamodb", "redis")
    def test_what_is_no_tracer_is_refused(self):
        self.assertIn("takes a tracer of OpenTelemetry", self.invoke({}, "wrong")["error"])
