"""Like consumer.py, for sources other than SQS. The handler gives each record to the SQL function `book`, which may refuse it."""

import json
import logging
import os
import sys
from contextlib import nullcontext

import still_clock
from clients import CLIENTS
from lambda_inbox import MessageId, Permanent, exactly_once

name, options = sys.argv[1], json.loads(sys.argv[2])
if options.get("key") == {"id": "message", "withContent": True}:
    options["key"] = MessageId(with_content=True)
client = CLIENTS[name](os.environ["DATABASE_URL"])
logging.basicConfig(format="%(message)s")


class WithoutText(Exception):
    def __str__(self):
        return self.message


def statement(record):
    what = record["bytes"] or b""
    if what == b"permanent":
        raise Permanent("there is no such currency")
    if what == b"hangs":
        still_clock.sleep(60)
    if what == b"exits":
        os._exit(1)
    if what == b"is its own cause":
        error = ValueError("it went wrong")
        raise error from error
    if what == b"has no text":
        raise WithoutText
    if what.startswith(b"connects to "):
        __import__(name).connect(what.split()[-1].decode())
    if what == b"loses its connection":
        return "SELECT pg_terminate_backend(pg_backend_pid())"
    if what.endswith(b"slow query"):
        return "SELECT pg_sleep(60)"
    if what.endswith(b"read with get"):
        record.get("body")
    if what.endswith(b"read as text"):
        json.loads(record["body"])
    return f"SELECT book('{json.dumps(record, default=bytes.hex).encode().hex()}')"


def book(record, claim):
    if record["bytes"] == b"needs nothing":
        claim.nothing()
        return
    sql = statement(record)
    with client.transaction() as tx:
        claim(tx)
        if record["bytes"] == b"waits before a slow query":
            still_clock.sleep(1.5)
        with still_clock.blocked_in_pg_sleep() if "pg_sleep" in sql else nullcontext():
            getattr(tx, "execute", tx)(sql)


async def book_async(record, claim):
    sql = statement(record)
    async with client.transaction() as tx:
        await claim(tx)
        await tx(sql)


consume = exactly_once("payments", client.query, **options)(book_async if name == "asyncpg" else book)
for line in sys.stdin:
    delivery = json.loads(line)
    try:
        with still_clock.invocation(delivery) as context:
            answer = consume(delivery["event"], context)
    except Exception as error:  # noqa: BLE001 - Lambda reports any error
        answer = {"error": f"{type(error).__name__}: {error}"}
    print(json.dumps(answer), flush=True)
