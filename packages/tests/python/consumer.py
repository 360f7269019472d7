"""A consumer with the client that the command line names. It takes an event from each line of standard input, and answers in a
line. A message's body says what its handler does."""

import json
import logging
import os
import sys
from contextlib import suppress

import still_clock
from clients import CLIENTS
from lambda_inbox import Duplicate, exactly_once

name, options = sys.argv[1], json.loads(sys.argv[2] if len(sys.argv) > 2 else "{}")
client = CLIENTS[name](os.environ["DATABASE_URL"])
logging.basicConfig(format="%(message)s")


def run(how, sql):
    return how.execute(sql) if hasattr(how, "execute") else how(sql)


def wait_for_lock(cursor):
    """No signal interrupts psycopg2, so the wait lasts for the server's whole statement timeout. That time passes on the still clock."""
    cursor.execute("SELECT setting::int / 1000.0 FROM pg_settings WHERE name = 'statement_timeout'")
    timeout = float(cursor.fetchone()[0])
    try:
        cursor.execute("SET LOCAL statement_timeout = '5ms'; UPDATE account SET balance = 1 WHERE id = 2")
    finally:
        still_clock.advance(timeout or 600)


def book(record, claim):
    what = record["body"]
    if what == "nothing":
        return claim.nothing()
    if what == "outside":
        claim(client.query)
    with client.transaction() as tx:
        if what == "catches":
            try:
                claim(tx)
            except Duplicate:
                pass
        elif what != "forgotten":
            claim(tx)
        if what == "hangs":
            still_clock.sleep(60)
        if what == "locked":
            wait_for_lock(tx)
        run(tx, "UPDATE account SET balance = balance + 1 WHERE id = 1 RETURNING 1")
        if what == "fails":
            raise ValueError("the card was declined")
        if what == "ignores an error":
            with suppress(Exception):
                run(tx, "SELECT 1 / 0")


async def book_async(record, claim):
    what = record["body"]
    if what == "nothing":
        return claim.nothing()
    if what == "outside":
        await claim(client.query)
    async with client.transaction() as tx:
        if what == "not awaited":
            claim(tx)
        elif what == "catches":
            try:
                await claim(tx)
            except Duplicate:
                pass
        elif what != "forgotten":
            await claim(tx)
        if what == "hangs":
            await still_clock.sleep_async(60)
        if what == "locked":
            await tx("UPDATE account SET balance = 1 WHERE id = 2")
        await tx("UPDATE account SET balance = balance + 1 WHERE id = 1")
        if what == "fails":
            raise ValueError("the card was declined")
        if what == "ignores an error":
            with suppress(Exception):
                await tx("SELECT 1 / 0")


def within_powertools(record, claim):
    from aws_lambda_powertools.utilities.batch import (
        BatchProcessor,
        EventType,
        process_partial_response,
    )

    processor = BatchProcessor(event_type=EventType.SQS)
    return process_partial_response({"Records": [record]}, lambda record: book(record.raw_event, claim), processor)


def logged(sql):
    print("a query", file=sys.stderr, flush=True)
    return client.query(sql)


handler = {"asyncpg": book_async, "powertools": within_powertools}.get(name, book)
consume = exactly_once("payments", logged if "LOG_QUERIES" in os.environ else client.query, **options)(handler)
for line in sys.stdin:
    delivery = json.loads(line)
    with still_clock.invocation(delivery) as context:
        print(json.dumps(consume(delivery["event"], context)), flush=True)
