"""The twin of consumer.rs for Python, with psycopg. SETUP names the form of the handler and its connections.

With ORM, create_inbox gets SQLAlchemy. With JOIN, the handler writes through a pool. `make soak` runs this file too.
"""

import asyncio
import json
import logging
import os
import signal
import sys
import time
from contextlib import contextmanager, nullcontext, suppress

import psycopg
from lambda_inbox import Permanent, create_inbox, exactly_once
from psycopg.pq import TransactionStatus
from psycopg_pool import AsyncConnectionPool, ConnectionPool

URL, SERVICE, SETUP, WRITER = (os.environ[name] for name in ("DATABASE_URL", "SERVICE", "SETUP", "WRITER"))
NEXT_QUEUE, ORM = os.environ.get("NEXT_QUEUE"), os.environ.get("ORM")
DEFECT, DEFECT_EVERY = os.environ.get("DEFECT"), os.environ.get("DEFECT_EVERY")
# exactly_once tells no key, so we take it from what the claim has noted in the transaction.
KEY = "coalesce(%s, split_part(current_setting('inbox.claimed', true), ' ', 3), '')"
INSERT = f"INSERT INTO entry (service, writer, number, account, amount, key) VALUES (%s, %s, %s, %s, %s, {KEY})"
IS_MENDED = "SELECT to_regclass('public.mended') IS NOT NULL"

# Standard error is for the lines that the torture counts.
logging.basicConfig(stream=sys.stdout, format=f"{SERVICE}: %(message)s")
sys.excepthook = lambda _, error, __: isinstance(error, OSError) or print(f"panicked: {error!r}", file=sys.stderr)


class Payment:
    def __init__(self, text, key, receives):
        try:
            self.body = json.loads(text)
        except ValueError:
            raise Permanent("the body is no payment") from None
        # A record of DynamoDB has the payment as a text in its new image.
        if "dynamodb" in self.body:
            self.body = json.loads(self.body["dynamodb"]["NewImage"]["body"]["S"])
        self.insert = INSERT
        if DEFECT and self.body["number"] % int(DEFECT_EVERY) == 0:
            if DEFECT != "lacks-a-column":
                raise (Permanent if DEFECT == "refuses" else ValueError)("a bad release")
            self.insert = INSERT.replace("amount", "missing")
        self.row = [SERVICE, WRITER, self.body["number"], self.body["account"], self.body["amount"], key]
        self.trouble = self.body["trouble"] or ""
        self.seconds = int(self.trouble.removeprefix("slow-")) / 1000 if self.trouble.startswith("slow-") else 0
        # A parked record that is due runs with a receive count of 1 each time, so handlers also ask IS_MENDED.
        self.has_trouble_now = self.trouble.startswith("handler-") and receives == 1
        # Half of the handlers ignore the error.
        self.errors = reported_errors() if self.body["number"] % 2 else suppress(psycopg.Error)

    def troubled_sql(self):
        print(self.trouble, file=sys.stderr, flush=True)
        return "SELECT pg_sleep(10)" if self.trouble == "handler-hangs" else "SELECT 1 / 0"


@contextmanager
def reported_errors():
    """On a FIFO queue, an error is permanent and so is retried sooner. The retry then succeeds, which tests the group's order."""
    try:
        yield
    except psycopg.Error as error:
        if SERVICE.endswith(".fifo"):
            raise Permanent(str(error)) from error
        raise


def block():
    """As in a call into C, no signal ends it."""
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGALRM])
    time.sleep(3600)


def hang(connection):
    """The package's timer finds it inside psycopg, whose count of transactions may then be wrong."""
    time.sleep(max((signal.getitimer(signal.ITIMER_REAL)[0] or 3600) - 0.02, 0))
    while True:
        with connection.transaction():
            pass


def book(connection, payment):
    time.sleep(payment.seconds)
    connection.execute(payment.insert, payment.row)
    if payment.trouble == "kills":
        os._exit(137)
    if payment.trouble == "always-hangs":
        hang(connection)
    if payment.trouble == "always-blocks":
        block()
    if payment.has_trouble_now and not connection.execute(IS_MENDED).fetchone()[0]:
        with payment.errors:
            connection.execute(payment.troubled_sql())


async def book_async(connection, payment):
    await asyncio.sleep(payment.seconds)
    await connection.execute(payment.insert, payment.row)
    if payment.trouble == "kills":
        os._exit(137)
    if payment.trouble == "always-hangs":
        await asyncio.Event().wait()
    if payment.trouble == "always-blocks":
        block()
    if payment.has_trouble_now and not (await (await connection.execute(IS_MENDED)).fetchone())[0]:
        with payment.errors:
            await connection.execute(payment.troubled_sql())


def with_inbox():
    """Two connections need asyncio."""
    options = {}
    if NEXT_QUEUE:
        import boto3

        options["sqs"] = boto3.client("sqs")

    def handle(message, tx):
        payment = Payment(message.text, message.key.id, message.receive_count)
        if NEXT_QUEUE:
            inbox.publish(tx, NEXT_QUEUE, payment.body, group=message.group)
        if ORM:
            tx.connection().exec_driver_sql(payment.insert, tuple(payment.row))
        else:
            book(tx, payment)

    async def handle_async(message, tx):
        payment = Payment(message.text, message.key.id, message.receive_count)
        if NEXT_QUEUE:
            await inbox.publish(tx, NEXT_QUEUE, payment.body, group=message.group)
        await book_async(tx, payment)

    def handle_joined(message):
        with pool.connection() as connection:
            handle(message, connection)

    if os.environ.get("JOIN"):
        pool = ConnectionPool(URL, min_size=0, max_size=2, open=True)
        inbox = create_inbox(SERVICE, pool, join=True, **options)
        return inbox.handler(handle_joined)
    if ORM:
        from sqlalchemy import create_engine
        from sqlalchemy.orm import sessionmaker

        engine = create_engine("postgresql+psycopg://" + URL.partition("://")[2])
        inbox = create_inbox(SERVICE, sessionmaker(engine), **options)
        return inbox.handler(handle)
    if SETUP.endswith("two"):
        inbox = create_inbox(SERVICE, AsyncConnectionPool(URL, min_size=0, max_size=2, open=False), concurrency=2, **options)
        return inbox.handler(handle_async)
    inbox = create_inbox(SERVICE, lambda: psycopg.connect(URL), **options)
    return inbox.handler(handle)


kept = None


def kept_connection():
    """As in docs/guide/existing-code.md#managing-the-transaction-yourself."""
    global kept
    if kept is None or kept.closed or kept.info.transaction_status == TransactionStatus.ACTIVE:
        kept = psycopg.connect(URL, autocommit=True)
    return nullcontext(kept)


def with_own_transaction():
    borrow = kept_connection
    if SETUP != "own-client":
        size = 2 if SETUP.endswith("two") else 1
        borrow = ConnectionPool(URL, min_size=0, max_size=size, kwargs={"autocommit": True}, open=True).connection

    def query(sql):
        with borrow() as connection:
            return connection.execute(sql)

    @exactly_once(SERVICE, query)
    def handle(record, claim):
        with borrow() as connection, connection.transaction():
            claim(connection)
            book(connection, Payment(record["body"], None, int(record["attributes"]["ApproximateReceiveCount"])))

    return handle


handler = with_inbox() if SETUP.startswith("inbox") else with_own_transaction()
