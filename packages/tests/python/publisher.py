"""A consumer that publishes what each message's body lists, and then ends as the body says. It takes an event from each line of
standard input, and answers in a line. An event with `outside` publishes in a transaction that is no handler's."""

import asyncio
import json
import math
import os
import sys
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timezone
from decimal import Decimal
from uuid import UUID

import boto3
import pydantic
import still_clock
from lambda_inbox import Permanent, RetryAfter, create_inbox

# The log goes to standard error, where the tests read it.
answers, sys.stdout = sys.stdout, sys.stderr

is_async, options, url = sys.argv[1] == "asyncpg", json.loads(sys.argv[2]), os.environ["DATABASE_URL"]


def connect():
    if is_async:
        import asyncpg

        return asyncpg.connect(url, statement_cache_size=0)
    import psycopg

    return psycopg.connect(url)


senders = {service: boto3.client(service) for service in options["services"]}
inbox = create_inbox("orders", connect, retry_pause_max_seconds=options.get("pause"), **senders)


class Price(pydantic.BaseModel):
    net_amount: Decimal = pydantic.Field(alias="netAmount")


@dataclass
class Rich:
    """Values that JSON lacks."""

    large: int
    at: datetime
    tags: set
    by: dict


BY = {"half": "a\ud800", "id": UUID(int=1), "tax": Decimal("0.10"), "price": Price(netAmount="19.90")}
RICH = Rich(12345678901234567890, datetime.fromtimestamp(0, timezone.utc), {"b", "a"}, BY)


def publications(tx, plan):
    for destination, body, *given in plan.get("publish", []):
        yield inbox.publish(tx, destination, RICH if body == "rich" else [math.nan] if body == "NaN" else body, **dict(*given))


def end(plan):
    if plan.get("ends") == "fails":
        raise ValueError("the card was declined")
    if plan.get("ends") == "poison":
        raise Permanent("there is no such card")
    if isinstance(plan.get("ends"), int):
        raise ValueError("the bank is busy") from RetryAfter(plan["ends"])  # noqa: TRY004 - the type is no mistake


def handle(message, tx):
    list(publications(tx, message.body))
    end(message.body)


async def handle_async(message, tx):
    for publication in publications(tx, message.body):
        await publication
    end(message.body)


def outside(plan):
    with suppress(ValueError), connect() as connection:
        list(publications(connection, plan))
        # Another request of a web server may do this at any time.
        inbox.send()
        end(plan)
    inbox.send()


async def outside_async(plan):
    connection = await connect()
    with suppress(ValueError):
        async with connection.transaction():
            for publication in publications(connection, plan):
                await publication
            await inbox.send()
            end(plan)
    await connection.close()
    await inbox.send()


handler = inbox.handler(handle_async if is_async else handle)

for line in sys.stdin:
    call = json.loads(line)
    response = {"batchItemFailures": []}
    with still_clock.invocation(call) as context:
        if plan := call["event"].get("outside"):
            asyncio.run(outside_async(plan)) if is_async else outside(plan)
        else:
            response = handler(call["event"], context)
    print(json.dumps(response), file=answers, flush=True)
