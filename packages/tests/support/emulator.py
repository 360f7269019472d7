"""SQS and SNS on 127.0.0.1. A run of all files shares the MiniStack of tests/dynamodb/serve.py.

Otherwise each file has its own, which starts at its first use."""

import atexit
import functools
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile
import threading
import time
import uuid

from support import ROOT, left_out_without
from support.ports import release_port, reserve_port

REGION = "eu-central-1"

# This socket reserves the emulator's port, and refuses connections until the emulator starts.
_reservation = reserve_port()
atexit.register(_reservation.close)
_shared_port = os.environ.get("SHARED_MINISTACK_PORT")
PORT = int(_shared_port or _reservation.getsockname()[1])
URL = f"http://127.0.0.1:{PORT}"
# Threads may share the emulator and a client of boto3, but only one may create them.
_creation = threading.RLock()


def endpoint():
    """Starts the emulator if it is not running yet, and returns its URL."""
    if sys.version_info < (3, 10):
        raise left_out_without("MiniStack, which needs Python 3.10")
    if not _shared_port:
        with _creation:
            _start()
    return URL


@functools.cache
def _start():
    release_port(_reservation)
    folder = pathlib.Path(tempfile.mkdtemp())
    # It gets nothing of ours but what a program needs to run at all.
    environment = {name: os.environ[name] for name in ("PATH", "CARGO_TARGET_DIR") if name in os.environ}
    environment |= {"HOME": str(folder), "TMPDIR": str(folder), "BIND_HOST": "127.0.0.1", "GATEWAY_PORT": str(PORT)}
    environment |= {"AWS_EC2_METADATA_DISABLED": "true"}
    with (folder / "log").open("w") as log:
        process = subprocess.Popen([ROOT / "scripts/tool", "ministack"], env=environment, stdout=log, stderr=log)

    @atexit.register
    def stop():
        process.kill()
        process.wait()
        shutil.rmtree(folder)

    for _ in range(1200):
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", PORT)) == 0:
                return
        if process.poll() is not None:
            break
        time.sleep(0.05)
    raise TimeoutError(f"MiniStack does not answer: {(folder / 'log').read_text()}")


def variables(url=None):
    """What a program needs, so that its clients of AWS call the emulator, or this URL."""
    url = url or endpoint()
    return {
        **dict.fromkeys(["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_SQS", "AWS_ENDPOINT_URL_SNS"], url),
        **dict.fromkeys(["AWS_REGION", "AWS_DEFAULT_REGION"], REGION),
        **dict.fromkeys(["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"], "test"),
        "AWS_EC2_METADATA_DISABLED": "true",
    }


def client(service):
    with _creation:
        return _create_client(service)


@functools.cache
def _create_client(service):
    # The import is slow, and many test files never call the emulator.
    import boto3

    return boto3.client(service, REGION, endpoint_url=endpoint(), aws_access_key_id="test", aws_secret_access_key="test")


class Queue:
    """A new queue. The keywords are its attributes, such as VisibilityTimeout."""

    def __init__(self, is_fifo=False, **attributes):
        name = uuid.uuid4().hex + (".fifo" if is_fifo else "")
        attributes = {name: str(value) for name, value in attributes.items()} | ({"FifoQueue": "true"} if is_fifo else {})
        self.url = client("sqs").create_queue(QueueName=name, Attributes=attributes)["QueueUrl"]
        self.arn = self.attribute("QueueArn")

    def attribute(self, name):
        return client("sqs").get_queue_attributes(QueueUrl=self.url, AttributeNames=[name])["Attributes"][name]

    def send(self, body, **parameters):
        client("sqs").send_message(QueueUrl=self.url, MessageBody=body, **parameters)

    def receive(self):
        """Up to ten messages, as the records of Lambda's event."""
        wanted = {"MaxNumberOfMessages": 10, "AttributeNames": ["All"], "MessageAttributeNames": ["All"]}
        return [self._record(it) for it in client("sqs").receive_message(QueueUrl=self.url, **wanted).get("Messages", [])]

    def delete(self, records):
        entries = [{"Id": str(place), "ReceiptHandle": it["receiptHandle"]} for place, it in enumerate(records)]
        if entries:
            client("sqs").delete_message_batch(QueueUrl=self.url, Entries=entries)

    def drain(self):
        """Receives and deletes all that is visible, and returns the records."""
        records = []
        while some := self.receive():
            self.delete(some)
            records += some
        return records

    def _record(self, message):
        attributes = message.get("MessageAttributes", {}).items()
        return {
            "messageId": message["MessageId"],
            "receiptHandle": message["ReceiptHandle"],
            "body": message["Body"],
            "attributes": message["Attributes"],
            "messageAttributes": {name: {"dataType": it["DataType"], "stringValue": it.get("StringValue")} for name, it in attributes},
            "eventSource": "aws:sqs",
            "eventSourceARN": self.arn,
        }


def topic(queue, is_raw=False):
    """The ARN of a new topic that delivers to this queue. It is a FIFO topic if the queue is a FIFO queue."""
    is_fifo = queue.arn.endswith(".fifo")
    name = uuid.uuid4().hex + (".fifo" if is_fifo else "")
    arn = client("sns").create_topic(Name=name, Attributes={"FifoTopic": "true"} if is_fifo else {})["TopicArn"]
    client("sns").subscribe(TopicArn=arn, Protocol="sqs", Endpoint=queue.arn, Attributes={"RawMessageDelivery": str(is_raw).lower()})
    return arn
