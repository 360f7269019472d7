"""test_tool.py runs these tests in a generated Python project that has a second consumer and the outbox."""

import json
import subprocess
from concurrent.futures import ThreadPoolExecutor
from os import environ

import pytest
from stack import query, send, stack


def refund(id, account, *options):
    return stack("send", environ["RefundsQueueUrl"], json.dumps({"id": id, "account": account}), *options)


def test_the_second_consumer_publishes_once_through_the_relay():
    assert refund("r-1", "bo", "--redeliver")["result"] == "deleted"
    stack("invoke", environ["PruneFunctionName"], '{"relay": {}}')
    assert json.loads(stack("receive", environ["ReceiptsQueueUrl"])["body"]) == {"refunded": "r-1"}
    with pytest.raises(subprocess.CalledProcessError):
        stack("receive", environ["ReceiptsQueueUrl"], "--timeout", "1")


def test_a_message_that_crashes_the_function_reaches_the_dlq():
    assert refund("r-2", "crash")["result"] == "dead-lettered"


def test_a_slow_invocation_costs_no_receive():
    sent = refund("r-3", "slow")
    assert (sent["result"], sent["receives"]) == ("deleted", 1)
    assert stack("wait", sent["messageId"]) == sent


def test_only_the_failing_message_of_many_reaches_the_dlq_and_its_key_works_afterwards():
    with ThreadPoolExecutor(8) as threads:
        failing = threads.submit(send, "o'clock", "--fail-commit", "o'clock")
        results = {sent["result"] for sent in threads.map(lambda number: send(f"m-{number}", "--redeliver"), range(20))}
    assert (results, failing.result()["result"]) == ({"deleted"}, "dead-lettered")
    assert send("o'clock")["result"] == "deleted"
    assert query("SELECT count(*) FROM payment") == [21]
