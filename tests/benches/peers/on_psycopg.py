"""The benchmark's consumers with psycopg, each on one connection."""

import os
import sys
from typing import Any

import psycopg
from lambda_inbox import Claim, InboxMessage, create_inbox, exactly_once
from peer import CLAIM, CREDIT, Event, Function, Record, account_of, serve
from psycopg_pool import ConnectionPool

CREDIT_ALL = """
    UPDATE account SET balance = balance + credit.amount
    FROM (SELECT id, count(*) AS amount FROM unnest(%s::bigint[]) AS id GROUP BY id) AS credit
    WHERE account.id = credit.id"""


def connect() -> psycopg.Connection[Any]:
    return psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)


def make_pool() -> ConnectionPool:
    return ConnectionPool(os.environ["DATABASE_URL"], min_size=1, max_size=2, kwargs={"autocommit": True}, open=True)


def by_hand() -> Function:
    connection = connect()

    def function(event: Event, _context: object) -> None:
        for record in event["Records"]:
            with connection.transaction():
                if connection.execute(CLAIM, [record["messageId"]]).rowcount == 1:
                    connection.execute(CREDIT, [account_of(record)])

    return function


def executemany() -> Function:
    """One transaction for the batch. psycopg sends its statements without waiting for their answers."""
    connection = connect()

    def function(event: Event, _context: object) -> None:
        rows = [(record["messageId"], account_of(record)) for record in event["Records"]]
        with connection.transaction(), connection.cursor() as cursor:
            cursor.executemany(f"WITH won AS ({CLAIM} RETURNING 1) {CREDIT} AND EXISTS (SELECT FROM won)", rows)

    return function


def with_create_inbox() -> Function:
    def credit(message: InboxMessage[Any], tx: psycopg.Connection[Any]) -> None:
        tx.execute(CREDIT, [message.body["account"]])

    return create_inbox("bench", connect).handler(credit)


def joined_statement() -> Function:
    pool = make_pool()

    def credit(message: InboxMessage[Any]) -> None:
        with pool.connection() as connection:
            connection.execute(CREDIT, [message.body["account"]])

    return create_inbox("bench", pool, join=True).handler(credit)


def joined_transaction() -> Function:
    pool = make_pool()

    def credit(message: InboxMessage[Any]) -> None:
        with pool.connection() as connection, connection.transaction():
            connection.execute(CREDIT, [message.body["account"]])

    return create_inbox("bench", pool, join=True).handler(credit)


def with_exactly_once() -> Function:
    connection = connect()

    def credit(record: Record, claim: Claim) -> None:
        with connection.transaction():
            claim(connection)
            connection.execute(CREDIT, [account_of(record)])

    return exactly_once("bench", lambda sql: connection.execute(sql))(credit)


def bulk() -> Function:
    def credit(messages: list[InboxMessage[Any]], tx: psycopg.Connection[Any]) -> None:
        tx.execute(CREDIT_ALL, [[message.body["account"] for message in messages]])

    return create_inbox("bench", connect).bulk_handler(credit)


CONSUMERS = {
    "by_hand": by_hand,
    "executemany": executemany,
    "create_inbox": with_create_inbox,
    "joined_statement": joined_statement,
    "joined_transaction": joined_transaction,
    "exactly_once": with_exactly_once,
    "bulk": bulk,
}
serve(CONSUMERS[sys.argv[1]]())
