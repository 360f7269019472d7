import logging
import signal
import threading
import time
from base64 import b64encode

import boto3


class Context:
    def __init__(self, seconds):
        self.ends = time.monotonic() + seconds

    def get_remaining_time_in_millis(self):
        return int((self.ends - time.monotonic()) * 1000)


def to_attribute(it):
    if "BinaryValue" in it:
        return {"dataType": it["DataType"], "binaryValue": b64encode(it["BinaryValue"]).decode()}
    return {"dataType": it["DataType"], "stringValue": it["StringValue"]}


def to_record(message, queue_arn):
    return {
        "eventSource": "aws:sqs",
        "eventSourceARN": queue_arn,
        "messageId": message["MessageId"],
        "receiptHandle": message["ReceiptHandle"],
        "body": message["Body"],
        "attributes": message["Attributes"],
        "messageAttributes": {name: to_attribute(it) for name, it in message.get("MessageAttributes", {}).items()},
    }


def poll(handler, queue_url, seconds=30):
    sqs = boto3.client("sqs")
    queue_arn = sqs.get_queue_attributes(QueueUrl=queue_url, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    while not stop.is_set():
        try:
            messages = sqs.receive_message(
                QueueUrl=queue_url,
                MaxNumberOfMessages=10,
                WaitTimeSeconds=20,
                MessageSystemAttributeNames=["All"],
                MessageAttributeNames=["All"],
                VisibilityTimeout=seconds + 30,
            ).get("Messages")
            if not messages:
                continue
            response = handler({"Records": [to_record(it, queue_arn) for it in messages]}, Context(seconds))
            failed = {it["itemIdentifier"] for it in response["batchItemFailures"]}
            for message in messages:
                if message["MessageId"] not in failed:
                    sqs.delete_message(QueueUrl=queue_url, ReceiptHandle=message["ReceiptHandle"])
        except Exception:
            logging.getLogger(__name__).exception("SQS will deliver the rest of this batch again")
            time.sleep(1)
