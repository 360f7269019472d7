"""Functions that retry poison sooner, raise Permanent with exactly_once, catch lock errors with join, and leave a generator unfinished."""

import gc
import os
from collections.abc import Iterator
from typing import Any

import boto3
import psycopg
from lambda_inbox import Claim, InboxMessage, Permanent, create_inbox, exactly_once
from lambda_inbox.connect import connect
from lambda_inbox.functions import migrate_handler
from psycopg import Connection
from psycopg_pool import ConnectionPool

INSERT = "INSERT INTO booking VALUES (%s)"
URL = os.environ["DATABASE_URL"]
sqs = boto3.client("sqs")


def refuse(message: InboxMessage[Any], tx: Connection[Any]) -> None:
    raise Permanent("never") if message.body == "poison" else RuntimeError("not now")


with_option = create_inbox("payments", connect, sqs=sqs, poison_retry_seconds=1).handler(refuse)
without_option = create_inbox("payments", connect, sqs=sqs).handler(refuse)


@exactly_once("payments", psycopg.connect(URL, autocommit=True))
def own_transaction(record: dict[str, Any], claim: Claim) -> None:
    raise Permanent("never")


service_pool = ConnectionPool(URL, min_size=1, max_size=3, open=True)


@create_inbox("payments", service_pool, join=True).handler
def joined(message: InboxMessage[Any]) -> None:
    """The body has the statements of an optional step."""
    with service_pool.connection() as connection:
        try:
            for statement in message.body:
                connection.execute(statement)
        except psycopg.errors.LockNotAvailable:
            connection.rollback()
            connection.execute(INSERT, [message.id])


def read_lines(tx: Connection[Any]) -> Iterator[str]:
    try:
        yield from ("milk", "cream")
    finally:
        tx.execute(INSERT, ["bookmark"])


@create_inbox("payments", connect).handler
def with_generator(message: InboxMessage[Any], tx: Connection[Any]) -> None:
    if message.body == "fails":
        lines = read_lines(tx)
        raise RuntimeError(next(lines))
    gc.collect()
    tx.execute(INSERT, [message.id])


migrate = migrate_handler()
