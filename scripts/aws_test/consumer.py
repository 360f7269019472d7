"""Sends payments to a deployed consumer, and reads what evidence.rs has logged about them."""

import json
import re
import secrets
import time
from collections import Counter
from typing import Any

from .commands import EMULATOR_URL, INBOXCTL, Failed, aws, run, wait_for

# The ID and the receive count of each message in one invocation.
Batch = list[tuple[str, int]]


class Consumer:
    def __init__(self, outputs: dict[str, str]):
        self.outputs = outputs
        self.queue = outputs["QueueUrl"]
        self.dlq = outputs["DeadLetterQueueUrl"]
        function = aws("lambda", "get-function-configuration", "--function-name", outputs["ConsumerFunctionName"])
        self.log_group = function["LoggingConfig"]["LogGroup"]

    def send(self, payments: list[str], queue: str = "") -> None:
        """On a FIFO queue, all payments are in one group. The generated handler rejects the amount of the payment `poison`."""
        entries = []
        for index, payment in enumerate(payments):
            body = {"id": payment, "account": "ann", "amount": 0 if payment == "poison" else 30}
            group = {"MessageGroupId": "ann", "MessageDeduplicationId": payment} if self.queue.endswith(".fifo") else {}
            entries.append({"Id": str(index), "MessageBody": json.dumps(body), **group})
        answer = aws("sqs", "send-message-batch", "--queue-url", queue or self.queue, "--entries", json.dumps(entries))
        if answer.get("Failed"):
            raise Failed(f"SQS rejected a message: {answer['Failed'][0]['Code']}")

    def receive_from_dlq(self, wait_seconds: int = 20) -> list[str]:
        """Returns up to ten payments, which stay in the DLQ."""
        options = ["--max-number-of-messages", "10", "--wait-time-seconds", str(wait_seconds)]
        messages = aws("sqs", "receive-message", "--queue-url", self.dlq, *options).get("Messages", [])
        return [json.loads(message["Body"])["id"] for message in messages]

    def batches(self, payments: list[str]) -> list[Batch]:
        """The deliveries of these payments, oldest first."""
        lines = [[item.split(":") for item in line] for line in self._log("batch")]
        batches = [[(payment, int(count)) for payment, count in line if payment in payments] for line in lines]
        return [batch for batch in batches if batch]

    def deliveries(self, payments: list[str]) -> list[str]:
        return [payment for batch in self.batches(payments) for payment, _ in batch]

    def wait_until_delivered(self, payments: list[str]) -> None:
        """A payment that is listed twice must be delivered twice."""
        wait_for(f"the delivery of {', '.join(payments)}", lambda: not Counter(payments) - Counter(self.deliveries(payments)))

    def wait_until_handled(self, payments: list[str]) -> None:
        wait_for(f"the handler to process {', '.join(payments)}", lambda: {line[0] for line in self._log("handled")} >= set(payments))

    def request_rows(self, payments: list[str]) -> list[str]:
        """Returns these payments' rows in insertion order, by sending an extra payment whose handler logs the table."""
        counts = ["ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"]
        command = ["sqs", "get-queue-attributes", "--queue-url", self.queue, "--attribute-names", *counts]
        # These counts can be a minute old. A stale zero would let us read the table before a second row has committed.
        if not EMULATOR_URL:
            time.sleep(60)
        wait_for("the queue to become empty", lambda: set(aws(*command)["Attributes"].values()) == {"0"})
        reader = f"reader-{secrets.token_hex(4)}"
        self.send([reader])
        self.wait_until_handled([reader])
        table = next(line[1:] for line in self._log("handled") if line[0] == reader)
        return [row for row in table if row in payments]

    def _log(self, kind: str) -> list[list[str]]:
        events = aws("logs", "filter-log-events", "--log-group-name", self.log_group, "--filter-pattern", "EVIDENCE")["events"]
        lines = re.findall(rf"EVIDENCE (\d+) {kind} ([\w:,-]+)", " ".join(event["message"] for event in events))
        return [items.split(",") for _, items in sorted(set(lines))]


def inboxctl(*arguments: str, accepts_report: bool = False) -> Any:
    return json.loads(run(INBOXCTL, *arguments, "--yes", "--json", accepts_report=accepts_report))
