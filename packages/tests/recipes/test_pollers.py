"""The pollers of docs/guide/deploying.md#outside-of-lambda, on the emulator of SQS."""

import time
import uuid
from base64 import b64encode

from recipes.case import Case, body
from support import emulator


def left_in(queue):
    attributes = emulator.client("sqs").get_queue_attributes(QueueUrl=queue.url, AttributeNames=["All"])["Attributes"]
    return int(attributes["ApproximateNumberOfMessages"]) + int(attributes["ApproximateNumberOfMessagesNotVisible"])


def peek(queue):
    """The records as Lambda would get them. They stay in the queue."""
    records = queue.receive()
    for it in records:
        emulator.client("sqs").change_message_visibility(QueueUrl=queue.url, ReceiptHandle=it["receiptHandle"], VisibilityTimeout=0)
    return records


class Polling:
    def poll(self, path, queue, seconds=30, **variables):
        return self.start({"path": path, "queue": queue.url, "seconds": seconds}, **emulator.variables(), **variables)

    def wait(self, poller, condition):
        ends = time.monotonic() + 60
        while not condition():
            self.assertTrue(time.monotonic() < ends and poller.process.poll() is None, poller.logged())
            time.sleep(0.05)

    def shares_keys(self, path, queue, records):
        """Lambda processes the first record, the poller gets all, and then Lambda gets all."""
        function = self.start()
        self.succeeds(function, path, records[:1])
        self.wait(self.poll(path, queue), lambda: not left_in(queue))
        self.assert_paid("a", "b")
        self.succeeds(function, path, records)
        self.assert_paid("a", "b")

    def test_the_message_id_is_the_same_key_as_on_lambda(self):
        queue = emulator.Queue()
        for name in "ab":
            queue.send(body(name))
        self.shares_keys("payments.message", queue, peek(queue))

    def test_an_attribute_is_the_same_key_as_on_lambda(self):
        queue, binary = emulator.Queue(), uuid.uuid4().bytes
        queue.send(body("a"), MessageAttributes={"event": {"DataType": "String", "StringValue": "e-1"}})
        queue.send(body("b"), MessageAttributes={"event": {"DataType": "Binary", "BinaryValue": binary}})
        records = sorted(peek(queue), key=lambda it: it["body"])
        records[1]["messageAttributes"]["event"]["binaryValue"] = b64encode(binary).decode()
        self.shares_keys("payments.attribute", queue, records)

    def test_the_deduplication_id_is_the_same_key_as_on_lambda(self):
        queue = emulator.Queue(is_fifo=True)
        for name in "ab":
            queue.send(body(name), MessageGroupId="ann", MessageDeduplicationId=name)
        self.shares_keys("payments.deduplication", queue, peek(queue))

    def test_a_failure_holds_its_group_a_slow_handler_is_stopped_and_sigterm_waits_for_the_batch(self):
        self.sql("ALTER TABLE payment ADD CHECK (CASE id WHEN 'slow' THEN pg_sleep(60) IS NULL ELSE true END)")
        queue = emulator.Queue(is_fifo=True)
        for name, account, group in ("first", 1, "ann"), ("fails", 2, "ann"), ("behind", 1, "ann"), ("other", 1, "bob"), ("slow", 1, "bob"):
            queue.send(body(name, account), MessageGroupId=group, MessageDeduplicationId=name)
        poller = self.poll("payments.handler", queue, seconds=8)
        self.wait(poller, lambda: self.database.one("SELECT count(*) FROM payment"))
        poller.process.terminate()
        self.assertEqual(poller.process.wait(60), 0, poller.logged())
        self.assert_paid("first", "other")
        self.assertEqual(left_in(queue), 3)

    def test_a_batch_that_fails_as_a_whole_stays_in_the_queue_and_polling_goes_on(self):
        queue = emulator.Queue()
        self.sql("ALTER SCHEMA lambda_inbox RENAME TO away")
        queue.send(body("throws"))
        poller = self.poll("payments.handler", queue)
        self.wait(poller, lambda: self.logs_of_a_throw in poller.logged())
        self.sql("ALTER SCHEMA away RENAME TO lambda_inbox")
        queue.send(body("fails", account=2))
        self.wait(poller, lambda: "payment_account_fkey" in poller.logged())
        queue.send(body("good"))
        self.wait(poller, lambda: self.database.one("SELECT count(*) FROM payment") and left_in(queue) < 3)
        self.assert_paid("good")
        self.assertEqual(left_in(queue), 2)


class Node(Polling, Case):
    language, logs_of_a_throw = "node", "Unexpected message batch handler failure"


class Python(Polling, Case):
    logs_of_a_throw = "SQS will deliver the rest"
