"""The function of a case. Each line of standard input has an event, its deadline, and a plan for each message. See function.py."""

import importlib
import json
import logging
import os
import re
import sys
import threading
import time
from functools import partial
from types import SimpleNamespace

import clients
import inbox_clients
from lambda_inbox import create_inbox, exactly_once, once_on_redis
from perform import Handler, finish

setup = SimpleNamespace(**json.loads(sys.argv[1]))
is_async = "async" in setup.client
QUEUE = "arn:aws:sqs:eu-central-1:123456789012:next"


def tell(**note):
    os.write(setup.notes, f"{json.dumps(note | {'at': time.time()})}\n".encode())


def handler_of(text, sql=None, publish=None):
    name = re.search(r"message-\d+", text)[0]
    run = [invocation["number"], name]
    return Handler(name, invocation["plans"][name], lambda what: tell(run=run, what=what), sql, publish, is_async)


def perform(*arguments):
    work = handler_of(*arguments).perform()
    return work if is_async else finish(work)


def as_handler(function):
    async def awaiting(*arguments):
        await function(*arguments)

    return awaiting if is_async else function


def own():
    client = clients.CLIENTS[setup.client](setup.url)

    def handle(record, claim):
        with client.transaction() as tx:
            claim(tx)
            perform(record["body"], getattr(tx, "execute", tx))

    async def handle_async(record, claim):
        async with client.transaction() as tx:
            await claim(tx)
            await perform(record["body"], tx)

    return exactly_once("hostile", client.query)(handle_async if is_async else handle)


def with_create_inbox():
    client = inbox_clients.CLIENTS[setup.client](setup.url, setup.pool)
    inbox = create_inbox("hostile", client.db, concurrency=setup.concurrency)
    return inbox.handler(as_handler(lambda message, tx: perform(message.text, partial(client.run, tx), partial(inbox.publish, tx, QUEUE))))


def bulk():
    client = inbox_clients.CLIENTS[setup.client](setup.url, setup.pool)
    inbox = create_inbox("hostile", client.db, concurrency=setup.concurrency)

    async def handle(messages, tx):
        handlers = [handler_of(it.text, partial(client.run, tx), partial(inbox.publish, tx, QUEUE, caused_by=it)) for it in messages]
        for message, handler in zip(messages, handlers):
            handler.message = message
            await handler.perform()

    return inbox.bulk_handler(handle if is_async else lambda messages, tx: finish(handle(messages, tx)))


def redis():
    module, _, cluster = setup.client.partition(" ")
    client = getattr(importlib.import_module(module), "RedisCluster" if cluster else "Redis").from_url(setup.url)
    return once_on_redis("hostile", client)(as_handler(lambda record, _: perform(record["body"])))


def dynamodb():
    # boto3 is slow to load, and no other form needs it.
    from lambda_inbox.dynamodb import create_dynamodb_inbox
    from writes import OnDynamoDb

    on = OnDynamoDb(setup.client, setup.url, setup.writes_outside)
    inbox = create_dynamodb_inbox("hostile", on.client, table=on.table, concurrency=setup.concurrency)

    async def handle(message):
        return await on.handle(handler_of(message.text))

    return inbox.handler(handle if is_async else lambda message: finish(handle(message)))


logging.basicConfig(format="%(message)s")
if setup.has_idle_thread:
    threading.Thread(target=threading.Event().wait, daemon=True).start()
function = {"own": own, "createInbox": with_create_inbox, "bulk": bulk, "redis": redis, "dynamodb": dynamodb}[setup.form]()
tell()
for line in sys.stdin:
    invocation = json.loads(line)
    context = SimpleNamespace(get_remaining_time_in_millis=lambda ends=invocation["ends"]: round(1000 * (ends - time.time())))
    try:
        tell(response=function(invocation["event"], context))
    except Exception as error:  # noqa: BLE001 - Lambda's runtime reports each error
        print(f"the invocation has failed: {error!r}")
        tell(error=True)
