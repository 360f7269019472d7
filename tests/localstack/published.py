"""Runs against the stack of a generated project whose handler publishes each payment's ID to the queue `receipts`."""

import json
import os
import subprocess

import boto3


def stack(*arguments: str) -> dict:
    return json.loads(subprocess.check_output(["inbox-stack", *arguments]))


def pay(payment: str) -> None:
    assert stack("send", os.environ["QueueUrl"], json.dumps({"id": payment, "account": "ann", "amount": 1}))["result"] == "deleted"


sqs, events = boto3.client("sqs"), boto3.client("events")
(relay,) = (rule for rule in events.list_rules()["Rules"] if rule.get("ScheduleExpression") == "rate(1 minute)")
assert relay["State"] == "ENABLED", relay

# The queue does not exist yet, so the consumer cannot send this message, and the relay's own schedule must.
pay("left-over")
receipts = sqs.create_queue(QueueName="receipts")["QueueUrl"]
assert stack("receive", receipts, "--timeout", "300")["body"] == "left-over"

# Without the relay, only the consumer can send this one.
events.disable_rule(Name=relay["Name"])
pay("at-once")
assert stack("receive", receipts)["body"] == "at-once"
