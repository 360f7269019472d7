"""Functions with the options join, strict, isolation_level and tracer, and with inbox.outside."""

import os
from contextlib import suppress
from typing import Any

import psycopg
import psycopg2
from lambda_inbox import InboxMessage, Permanent, create_inbox
from lambda_inbox.connect import connect, connection_parameters
from lambda_inbox.functions import migrate_handler, prune_handler
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from psycopg import Connection
from psycopg_pool import ConnectionPool
from sqlalchemy import create_engine, text
from sqlalchemy.orm import Session

INVOICES = "arn:aws:sqs:eu-central-1:111122223333:invoices.fifo"
INSERT = "INSERT INTO booking VALUES (%s)"
URL = os.environ["DATABASE_URL"]


class Undo(Exception):
    pass


def fail_if_asked(message: InboxMessage[Any]) -> None:
    if message.body == "fails":
        raise RuntimeError("not now")


def book(db: ConnectionPool, what: str) -> str:
    with db.connection() as connection:
        connection.execute(INSERT, [what])
    return "result"


# Each joined service commits one transaction, rolls another back, and then writes once more.

service_pool = ConnectionPool(URL, min_size=1, max_size=3, open=True)
joined = create_inbox("payments", service_pool, join=True, strict=True)


@joined.handler
def joined_pool(message: InboxMessage[Any]) -> None:
    with service_pool.connection() as connection:
        connection.execute(INSERT, ["committed"])
        connection.commit()
        connection.execute(INSERT, ["undone"])
        connection.rollback()
    book(service_pool, "plain")
    fail_if_asked(message)


engine = create_engine("postgresql+psycopg://", creator=lambda: connect())


@create_inbox("payments", engine, join=True, strict=True).handler
def joined_sqlalchemy(message: InboxMessage[Any]) -> None:
    with Session(engine) as session:
        session.execute(text("INSERT INTO booking VALUES ('committed')"))
        session.commit()
    with suppress(Undo), Session(engine) as session, session.begin():
        session.execute(text("INSERT INTO booking VALUES ('undone')"))
        raise Undo
    with engine.begin() as connection:
        connection.execute(text("INSERT INTO booking VALUES ('plain')"))
    fail_if_asked(message)


@create_inbox("payments", lambda: psycopg.connect(**connection_parameters()), join=True, strict=True).handler
def joined_connection(message: InboxMessage[Any], tx: Connection[Any]) -> None:
    tx.execute(INSERT, ["committed"])
    tx.commit()
    tx.execute(INSERT, ["undone"])
    tx.rollback()
    tx.execute(INSERT, ["plain"])
    tx.commit()
    fail_if_asked(message)


@create_inbox("payments", lambda: psycopg2.connect(URL)).handler
def new_client(message: InboxMessage[Any], tx: Any) -> None:
    with tx.cursor() as cursor:
        cursor.execute(INSERT, [message.id])
    fail_if_asked(message)


@joined.handler
def joined_publish(message: InboxMessage[Any]) -> None:
    with service_pool.connection() as connection:
        joined.publish(connection, INVOICES, message.id, group="shop")
    fail_if_asked(message)


@joined.handler
def joined_outside(message: InboxMessage[Any]) -> None:
    result: str = joined.outside(lambda: book(service_pool, "attempt"))
    book(service_pool, result)
    fail_if_asked(message)


pool = ConnectionPool(URL, min_size=1, max_size=3, open=True)
strict_inbox = create_inbox("payments", pool, strict=True)


@strict_inbox.handler
def strict_outside(message: InboxMessage[Any], tx: Connection[Any]) -> None:
    with strict_inbox.outside():
        result = book(pool, "attempt")
    tx.execute(INSERT, [result])
    fail_if_asked(message)


def make_mistake(message: InboxMessage[Any], tx: Connection[Any]) -> Any:
    tx.execute(INSERT, [message.body])
    if message.body == "stray write":
        book(pool, "stray")
    if message.body == "returned failure":
        return {"statusCode": 500}
    if message.body == "read":
        with pool.connection() as connection:
            connection.execute("SELECT count(*) FROM booking")
    return None


strict = strict_inbox.handler(make_mistake)
lenient = create_inbox("payments", pool).handler(make_mistake)


def book_level(message: InboxMessage[Any], tx: Connection[Any]) -> None:
    tx.execute("INSERT INTO booking VALUES (current_setting('transaction_isolation'))")


serializable = create_inbox("payments", pool, isolation_level="serializable").handler(book_level)
repeatable_read = create_inbox("payments", pool, isolation_level="repeatable read").handler(book_level)
read_committed = create_inbox("payments", pool, isolation_level="read committed").handler(book_level)

exporter = InMemorySpanExporter()
provider = TracerProvider()
provider.add_span_processor(SimpleSpanProcessor(exporter))
tracer = provider.get_tracer("warehouse")
traced_inbox = create_inbox("payments", connect, tracer=tracer, json=False, partition_order=False)


@traced_inbox.handler
def traced(message: InboxMessage[str], tx: Connection[Any]) -> None:
    if "poison" in message.body and "IS_FIXED" not in os.environ:
        raise Permanent("never")
    tracer.start_span("work").end()
    tx.execute(INSERT, [message.body])
    traced_inbox.publish(tx, INVOICES, message.body, group="shop")


def take_spans(event: object, context: object) -> list[dict[str, object]]:
    spans = exporter.get_finished_spans()
    exporter.clear()
    return [
        {
            "name": span.name,
            "trace": span.context and f"{span.context.trace_id:032x}",
            "id": span.context and f"{span.context.span_id:016x}",
            "parent": span.parent and f"{span.parent.span_id:016x}",
            "links": [f"{link.context.span_id:016x}" for link in span.links],
            "attributes": dict(span.attributes or {}),
        }
        for span in spans
    ]


migrate = migrate_handler(sql="CREATE TABLE IF NOT EXISTS booking (what text, place serial)", sql_from_event=False)
prune = prune_handler(consumers=["payments"], retention="28d", source_retention="18d")
