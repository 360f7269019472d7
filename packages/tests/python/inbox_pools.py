"""Where the connections of inbox.py come from: our own `connect`, or a pool that the rest of a program uses too."""

import inspect
import os
from contextlib import AsyncExitStack, suppress
from functools import partial

from inbox_clients import Client


class Connect(Client):
    def __init__(self, is_async, url, size):
        from lambda_inbox.connect import connect, connect_async

        os.environ["DATABASE_URL"] = url
        self.db, self.is_async = connect_async if is_async else connect, is_async


CONNECTS = {"connect": partial(Connect, False), "async connect": partial(Connect, True)}


def note_pool(client):
    """For a `db` that is a function which creates the pool."""
    create = client.db

    def create_and_note():
        client.pool = create()
        return client.pool

    client.db = create_and_note


async def borrow(pool, stack):
    """Returns a function that runs SQL on one more connection of the pool."""
    if hasattr(pool, "minconn"):
        # psycopg2 keeps no more idle connections than this.
        pool.minconn = pool.maxconn
        connection = pool.getconn()
        stack.callback(pool.putconn, connection)
        return connection.cursor().execute
    loan = next(getattr(pool, name) for name in ("connection", "acquire", "connect") if hasattr(pool, name))()
    connection = await stack.enter_async_context(loan) if hasattr(loan, "__aenter__") else stack.enter_context(loan)
    return getattr(connection, "exec_driver_sql", connection.execute)


async def fill(client, size):
    """Uses so many connections at once. A dead one ends this early, and leaves the pool."""
    pool = getattr(client, "pool", client.db)
    # A sessionmaker has its engine there.
    pool = getattr(pool, "kw", {}).get("bind", pool)
    with suppress(Exception):
        async with AsyncExitStack() as stack:
            for _ in range(size):
                if inspect.isawaitable(answer := (await borrow(pool, stack))("SELECT 1")):
                    await answer
