"""Like consumer.py, in the form that the command line names, and with a pool of one. A body says how many seconds its handler takes,
and whether it blocks the event loop."""

import json
import logging
import os
import sys

import asyncpg
import still_clock
from lambda_inbox import create_inbox, exactly_once

form, options, pools = sys.argv[1], json.loads(sys.argv[2]), []
logging.basicConfig()
logging.getLogger().handlers[0].setFormatter(logging.Formatter("%(message)s %(reason)s"))
logging.getLogger().handlers[0].addFilter(lambda record: vars(record).setdefault("reason", "") or True)


async def pool():
    if not pools:
        pools.append(await asyncpg.create_pool(os.environ["DATABASE_URL"], min_size=1, max_size=1))
    return pools[0]


async def work(id, body, connection):
    await connection.execute("INSERT INTO effect VALUES ($1)", id)
    if body.get("blocks"):
        still_clock.sleep(600)
    await still_clock.sleep_async(body.get("takes", 0))


async def query(sql):
    return await (await pool()).fetchval(sql)


async def book(record, claim):
    async with (await pool()).acquire() as connection, connection.transaction():
        await claim(connection.fetchval)
        await work(record["messageId"], json.loads(record["body"]), connection)


async def handle(message, tx):
    await work(message.id, message.body, tx)


if form == "createInbox":
    consume = create_inbox("payments", pool, logger=logging.getLogger(), **options).handler(handle)
else:
    consume = exactly_once("payments", query, **options)(book)
for line in sys.stdin:
    delivery = json.loads(line)
    try:
        with still_clock.invocation(delivery) as context:
            answer = consume(delivery["event"], context)
    except Exception as error:  # noqa: BLE001 - Lambda reports any error
        answer = {"error": f"{type(error).__name__}: {error}"}
    print(json.dumps(answer), flush=True)
