"""The packages hide a failed message for longer, with an emulator of SQS."""

import json
import unittest

from support.emulator import Queue
from support.publishers import order, with_each_publisher


def received(queue, *endings, groups=None, receives=1):
    """Records from the queue, whose handlers end in these ways."""
    for place, ends in enumerate(endings):
        fifo = {"MessageGroupId": groups[place], "MessageDeduplicationId": str(place)} if groups else {}
        queue.send(json.dumps({"place": place, "ends": ends}), **fifo)
    records = []
    while some := queue.receive():
        records += some
    for record in records:
        record["attributes"]["ApproximateReceiveCount"] = str(receives)
    return sorted(records, key=lambda record: json.loads(record["body"])["place"])


def pauses(publisher, records):
    requests = publisher.gateway.entries("ChangeMessageVisibilityBatch")
    asked = {entry["ReceiptHandle"]: entry["VisibilityTimeout"] for entries in requests for entry in entries}
    return [asked.get(record["receiptHandle"]) for record in records]


class Pauses(unittest.TestCase):
    @with_each_publisher
    def test_a_message_comes_back_when_its_handler_says(self, publisher):
        queue = Queue(VisibilityTimeout=600)
        records = received(queue, 0, *11 * [90], "fails", None)
        self.assertEqual(len(publisher.deliver(records)), 13)
        self.assertEqual(pauses(publisher, records), [0, *11 * [90], None, None])
        self.assertEqual([it["messageId"] for it in queue.receive()], [records[0]["messageId"]])

    @with_each_publisher
    def test_a_first_failure_asks_sqs_nothing(self, publisher):
        self.assertEqual(len(publisher.deliver(received(Queue(), "fails"))), 1)
        self.assertEqual(publisher.gateway.requests, [])

    @with_each_publisher
    def test_later_failures_wait_longer_but_poison_and_mismatches_do_not(self, publisher):
        records = received(Queue(VisibilityTimeout=100), "fails", "poison", None, receives=3)
        publisher.deliver([records[2] | {"body": "{}"}])
        for _ in range(2):
            self.assertEqual(len(publisher.deliver(records)), 3)
        failed, *others = pauses(publisher, records)
        self.assertIn(failed, range(1200, 1601))
        self.assertEqual(others, [None, None])
        self.assertEqual([name for name, _ in publisher.gateway.requests].count("GetQueueAttributes"), 1)

    @with_each_publisher
    def test_a_pause_leaves_time_to_become_a_dead_letter(self, publisher):
        policy = json.dumps({"deadLetterTargetArn": Queue().arn, "maxReceiveCount": "5"})
        records = received(Queue(VisibilityTimeout=100, MessageRetentionPeriod=4000, RedrivePolicy=policy), 30_000)
        publisher.deliver(records)
        self.assertIn(pauses(publisher, records)[0], range(2400, 2501))

    @with_each_publisher
    def test_a_fifo_group_waits_as_long_as_its_first_failure(self, publisher):
        records = received(Queue(is_fifo=True), None, 77, None, "poison", 5, groups="aaabb", receives=2)
        self.assertEqual(len(publisher.deliver(records)), 4)
        self.assertEqual(pauses(publisher, records), [None, 77, 77, None, None])

    @with_each_publisher
    def test_a_receipt_that_sqs_refuses_is_not_quoted_and_harms_no_other(self, publisher):
        queue = Queue()
        stale, good = received(queue, 0, 0)
        publisher.deliver([stale | {"receiptHandle": "secret"}, good])
        self.assertEqual([it["messageId"] for it in queue.receive()], [good["messageId"]])
        self.assertIn("SQS refused a message with ReceiptHandleIsInvalid", publisher.logged())
        self.assertNotIn("secret", publisher.logged())

    @with_each_publisher
    def test_if_sqs_hangs_the_response_still_names_the_failure(self, publisher):
        [record] = received(Queue(), 90)
        publisher.never_answer()
        batch = [record, order() | {"eventSourceARN": record["eventSourceARN"]}]
        self.assertEqual(publisher.deliver(batch, seconds=2), [record["messageId"]])
        self.assertRegex(publisher.logged(), "not when they should.*AWS does not answer")
