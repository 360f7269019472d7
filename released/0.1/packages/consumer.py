"""Consumers in Python for release 0.1. Each takes one event from standard input and prints the answer."""

import json
import os
import sys
from types import SimpleNamespace
from typing import Any

import psycopg
from lambda_inbox import Claim, Duplicate, exactly_once

URL, ATTRIBUTE = os.environ["DATABASE_URL"], os.environ.get("ATTRIBUTE")
connection = psycopg.connect(URL, autocommit=True)


def has_work(record: dict[str, Any], claim: Claim) -> bool:
    if record["body"] == "nothing":
        claim.nothing()
    return record["body"] not in ("nothing", "no claim")


@exactly_once("shop", connection, attribute=ATTRIBUTE)
def book(record: dict[str, Any], claim: Claim) -> None:
    if has_work(record, claim):
        with connection.transaction(), connection.cursor() as cursor:
            try:
                claim(cursor)
            except Duplicate:
                print("a copy", file=sys.stderr)
                raise
            cursor.execute("INSERT INTO booking VALUES (%s)", [record["body"]])
            if record["body"] == "fail":
                raise ValueError("not now")


async def ask(sql: str) -> Any:
    return connection.execute(sql)


@exactly_once(consumer="shop", query=ask, attribute=ATTRIBUTE)
async def book_async(record: dict[str, Any], claim: Claim) -> None:
    if has_work(record, claim):
        async with await psycopg.AsyncConnection.connect(URL) as transaction:
            await claim(transaction.execute)
            await transaction.execute("INSERT INTO booking VALUES (%s)", [record["body"]])
            if record["body"] == "fail":
                raise ValueError("not now")


if sys.argv[1:] == ["async"]:
    print(json.dumps(book_async(json.load(sys.stdin), None)))
else:
    print(json.dumps(book(json.load(sys.stdin), SimpleNamespace(get_remaining_time_in_millis=lambda: 60_000))))
