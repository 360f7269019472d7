"""Connects for test_connect.py. Each line of the input has the variables for a new inbox, or null for one more connection."""

import asyncio
import json
import os
import sys

import psycopg
from lambda_inbox import create_inbox
from lambda_inbox.connect import connect, connect_async

WHO = "SELECT current_user || ' in ' || current_database()"
IS_ASYNC = sys.argv[1:] == ["async"]
before = dict(os.environ)


async def who_async():
    async with await connect_async() as connection:
        cursor = await connection.execute(WHO)
        return (await cursor.fetchall())[0][0]


def log_in(variables):
    if variables is not None:
        os.environ.clear()
        os.environ.update(before | variables)
        create_inbox("payments", connect_async if IS_ASYNC else connect)
    try:
        if IS_ASYNC:
            return asyncio.run(who_async())
        with connect() as connection:
            return connection.execute(WHO).fetchall()[0][0]
    except psycopg.OperationalError as error:
        return f"error: {error}"


for line in sys.stdin:
    print(json.dumps({"result": log_in(json.loads(line))}), flush=True)
