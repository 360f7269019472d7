"""Functions that log in as on Lambda, and that prepare their statements."""

import os

import asyncpg
from lambda_inbox import create_inbox
from lambda_inbox.connect import connect


def ping(event, context):
    return "started"


@create_inbox("payments", connect).handler
def handler(message, tx):
    tx.execute("INSERT INTO loaf VALUES (%s)", [message.body])


@create_inbox("payments", lambda: asyncpg.connect(os.environ["DATABASE_URL"]), concurrency=1).handler
async def prepared(message, tx):
    await tx.execute("INSERT INTO loaf VALUES ($1, $2)", message.body, "rye")
