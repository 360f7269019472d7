"""A consumer on Redis. Each line of standard input is an event, as for consumer.py, or sets up a new client and inbox. Its effect is a
line in the file SENT, and a message's body says what else its handler does."""

import asyncio
import importlib
import json
import logging
import os
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import still_clock
from lambda_inbox import Permanent, once_on_redis

logging.basicConfig(format="%(message)s", level=logging.INFO)


class NoErrors(ValueError):
    """An exception can be false, such as a collection of errors."""

    def __len__(self):
        return 0


def send(record, idempotency_key):
    body = record["body"]
    if body == "not awaited":
        return (send(record | {"body": ""}, idempotency_key) for _ in range(1))
    with open(os.environ["SENT"], "a") as sent:
        sent.write(json.dumps([record["messageId"], idempotency_key]) + "\n")
    if body == "fails":
        raise NoErrors("the mailbox is full")
    if body == "is poison":
        raise Permanent("there is no such mailbox")
    if body == "returns an error":
        return OSError("the mailbox is full")
    if body == "dies":
        os.kill(os.getpid(), signal.SIGKILL)
    if body.startswith("{"):
        json.loads(body)
    if body.startswith("takes"):
        still_clock.sleep(float(body.split()[1]))
    if body == "hangs":
        still_clock.sleep(60)
    if body == "hangs and catches":
        with suppress(BaseException):
            still_clock.sleep(60)
    if body == "is late":
        # As in many drivers, no signal ends this call into C.
        still_clock.advance(2.3)
    if body == "hangs elsewhere":
        with still_clock.blocked():
            ThreadPoolExecutor().submit(time.sleep, 60).result()
    while body == "waits" and not os.path.exists(os.environ["SENT"] + ".go"):
        time.sleep(0.01)


async def send_async(record, idempotency_key):
    await asyncio.sleep(0)
    if record["body"] == "hangs elsewhere":
        send(record | {"body": ""}, idempotency_key)
        still_clock.end_wait()
        await asyncio.shield(asyncio.sleep(60))
    if record["body"] == "hangs and catches":
        send(record | {"body": ""}, idempotency_key)
        with suppress(asyncio.CancelledError):
            await still_clock.sleep_async(60)
        return None
    return send(record, idempotency_key)


def print_outcome(id, outcome, reason):
    print(f"outcome: {outcome} {reason or ''}", file=sys.stderr, flush=True)


def set_up(name, options, variables):
    os.environ.update(variables)
    kind = ("Valkey" if "valkey" in name else "Redis") + ("Cluster" if "cluster" in name else "")
    client = getattr(importlib.import_module(name.split()[0]), kind).from_url(variables["REDIS_URL"], decode_responses="with texts" in name)
    function = once_on_redis("mail", client, **options)(send_async if "async" in name else send)

    def in_a_thread(*arguments):
        with ThreadPoolExecutor() as pool:
            return pool.submit(function, *arguments).result()

    return in_a_thread if "in a thread" in name else function


for line in sys.stdin:
    delivery = json.loads(line)
    if "setup" in delivery:
        consume = set_up(**delivery["setup"])
        continue
    try:
        with still_clock.invocation(delivery, print_outcome=None if os.environ["LOGS_OUTCOMES"] else print_outcome) as context:
            response = consume(delivery["event"], context)
    except TypeError as error:
        response = {"error": str(error)}
    print(json.dumps(response), flush=True)
