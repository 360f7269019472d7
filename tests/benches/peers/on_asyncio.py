"""The benchmark's consumers with psycopg and asyncio."""

import asyncio
import os
import sys
from typing import Any

from lambda_inbox import Claim, InboxMessage, create_inbox, exactly_once
from peer import CLAIM, CREDIT, Event, Function, Record, account_of, serve
from psycopg import AsyncConnection
from psycopg_pool import AsyncConnectionPool

URL = os.environ["DATABASE_URL"]
CONCURRENCY = int(os.environ["CONCURRENCY"])


def make_pool() -> AsyncConnectionPool:
    """The package asks for one connection more than it runs messages."""
    return AsyncConnectionPool(URL, min_size=CONCURRENCY + 1, kwargs={"autocommit": True}, open=False)


def by_hand() -> Function:
    loop = asyncio.new_event_loop()
    connection = loop.run_until_complete(AsyncConnection.connect(URL, autocommit=True))

    async def process(event: Event) -> None:
        for record in event["Records"]:
            async with connection.transaction():
                if (await connection.execute(CLAIM, [record["messageId"]])).rowcount == 1:
                    await connection.execute(CREDIT, [account_of(record)])

    return lambda event, _context: loop.run_until_complete(process(event))


def with_create_inbox() -> Function:
    async def credit(message: InboxMessage[Any], tx: AsyncConnection[Any]) -> None:
        await tx.execute(CREDIT, [message.body["account"]])

    return create_inbox("bench", make_pool(), concurrency=CONCURRENCY).handler(credit)


def with_exactly_once() -> Function:
    pool = make_pool()

    async def opened() -> AsyncConnectionPool:
        """The pool must be opened on the package's event loop."""
        if pool.closed:
            await pool.open()
        return pool

    async def query(sql: str) -> Any:
        async with (await opened()).connection() as connection:
            return await (await connection.execute(sql)).fetchone()

    async def credit(record: Record, claim: Claim) -> None:
        async with (await opened()).connection() as connection, connection.transaction():
            await claim(connection)
            await connection.execute(CREDIT, [account_of(record)])

    return exactly_once("bench", query, concurrency=CONCURRENCY)(credit)


CONSUMERS = {"by_hand": by_hand, "create_inbox": with_create_inbox, "exactly_once": with_exactly_once}
serve(CONSUMERS[sys.argv[1]]())
