"""Functions on DynamoDB, which take events as inbox.py does. A handler adds 1 to the counter of its message."""

import asyncio
import json
import os
import sys
import threading
from contextlib import suppress
from functools import cache
from unittest.mock import patch

import boto3
import still_clock
from lambda_inbox import JsonPointer, Permanent, RetryAfter
from lambda_inbox.dynamodb import create_dynamodb_inbox
from lambda_inbox.testing import deliver_with_failure

CLIENTS = {
    "typed": lambda: boto3.client("dynamodb"),
    "plain": lambda: boto3.resource("dynamodb"),
    "async": lambda: boto3.client("dynamodb"),
    "async plain": lambda: boto3.resource("dynamodb").meta.client,
    "table": lambda: boto3.resource("dynamodb").Table("effects"),
    "sqs": lambda: boto3.client("sqs"),
}
ERRORS = {"fails": ValueError("the card was declined"), "is poison": Permanent("there is no such currency"), "asks for a pause": RetryAfter(1)}

# All writes share it, so nothing may add types to it.
ONE = {":n": 1}

# Each of them lets a handler return.
sleepers = []
shared = {}


def add(id, is_typed, **fields):
    values = {"Key": {"id": {"S": id} if is_typed else id}, "ExpressionAttributeValues": {":n": {"N": "1"}} if is_typed else ONE}
    return {"Update": {"TableName": "effects", "UpdateExpression": "ADD n :n", **values, **fields}}


def growing(write, is_async):
    async def add_later():
        writes.append(write)

    writes = []
    asyncio.ensure_future(add_later()) if is_async else threading.Timer(1, writes.append, [write]).start()
    return writes


def writes_of(message, is_typed, client):
    id, body = message.id, message.body if isinstance(message.body, dict) else {}
    print(json.dumps({"ran": id}))
    write, does = add(id, is_typed), body.get("does")
    if does in ERRORS:
        raise ERRORS[does]
    acts = {
        "fills in a shared object": lambda: shared.update(write) or [shared],
        "adds its amount": lambda: [add(id, False, ExpressionAttributeValues={":n": body["amount"]})],
        "misspells its condition": lambda: [add(id, is_typed, conditionExpression="attribute_exists(id)")],
        "reads": lambda: client.Table(body["table"]).get_item(Key={"id": id}) and [write],
        "leaves a writer running": lambda: growing(write, asyncio._get_running_loop()),
        "returns": lambda: body.get("value"),
        "forgets an await": lambda: [write, asyncio.sleep(0, write)],
        "writes many": lambda: [write, *(add(f"{id} {place}", is_typed) for place in range(body["count"] - 1))],
        "has a false condition": lambda: [write, add(f"{id} 2", is_typed, ConditionExpression="attribute_exists(id)")],
        "has a wrong value": lambda: [add(id, False, ExpressionAttributeValues={":n": 4242e30})],
    }
    return acts[does]() if does in acts else [write]


@cache
def create(text):
    setup = json.loads(text)
    options, client = setup["options"], setup["client"]
    if "schema" in options:
        options["schema"] = lambda body: {"does": body["act"].strip()}
    if isinstance(key := options.get("key"), dict):
        options["key"] = JsonPointer(key["pointer"], scope=key["scope"])
    if "sqs" in options:
        options |= {"sqs": boto3.client("sqs", endpoint_url=options["sqs"]), "retry_pause_max_seconds": 100}
    with patch.dict(os.environ, setup.get("variables", {})):
        inbox = create_dynamodb_inbox(setup["consumer"], dynamodb := CLIENTS[client](), **options)

    # Both return their writes although they were stopped.
    def handle(message):
        with suppress(BaseException):
            still_clock.sleep(60 if "hangs" in message.text else 0)
        return writes_of(message, client == "typed", dynamodb)

    async def handle_async(message):
        while "wakes" in message.text and sleepers:
            sleepers.pop().set()
        if "hangs" in message.text:
            still_clock.end_wait()
        if "hangs" in message.text or "waits" in message.text:
            sleepers.append(asyncio.Event())
            with suppress(BaseException):
                await sleepers[-1].wait()
        return writes_of(message, client == "async", dynamodb)

    return inbox.handler((lambda message, tx: []) if setup["form"] == "with tx" else handle_async if "async" in client else handle)


for line in sys.stdin:
    asked = json.loads(line)
    try:
        function, event = create(json.dumps(asked["setup"])), asked["event"]
        if asked["setup"]["form"] == "test":
            answer = [it.outcome for it in deliver_with_failure(function, event)]
        else:
            with still_clock.invocation(asked) as context:
                answer = function(event, context) if event else {}
    except Exception as error:  # noqa: BLE001 - Lambda reports any error
        answer = {"error": f"{type(error).__name__}: {error}"}
    print(json.dumps({"answer": answer}), flush=True)
