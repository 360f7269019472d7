"""Each form below OpenTelemetry. An event names its form and its tracer, and the answer also has the spans that have ended."""

import json
import logging
import os
import sys

import boto3
import psycopg
import redis
import sqlalchemy
import still_clock
from lambda_inbox import create_inbox, exactly_once, once_on_redis
from lambda_inbox.dynamodb import create_dynamodb_inbox
from opentelemetry.instrumentation.psycopg import PsycopgInstrumentor
from opentelemetry.instrumentation.sqlalchemy import SQLAlchemyInstrumentor
from opentelemetry.sdk.trace import SpanProcessor, TracerProvider

URL = os.environ["DATABASE_URL"]
USUAL = {"sqs": boto3.client("sqs"), "logger": logging.getLogger()}


def provider_with(**hooks):
    provider, processor = TracerProvider(), SpanProcessor()
    vars(processor).update(hooks)
    provider.add_span_processor(processor)
    return provider


def fail(*_, **__):
    raise RuntimeError("broken")


ended = []
provider = provider_with(on_end=ended.append)
PsycopgInstrumentor().instrument(tracer_provider=provider, skip_dep_check=True, capture_parameters=True)
engine = sqlalchemy.create_engine(URL.replace("postgresql:", "postgresql+psycopg2:"))
SQLAlchemyInstrumentor().instrument(tracer_provider=provider, skip_dep_check=True, engine=engine)
TRACERS = {
    "good": provider.get_tracer("test"),
    "cannot start": provider_with(on_start=fail).get_tracer("test"),
    "cannot end": provider_with(on_end=fail).get_tracer("test"),
    "wrong": provider,
}


def work(id, body, query=str):
    query(f"SELECT 'query of {id}'")
    TRACERS["good"].start_span(f"work of {id}").end()
    if "fails" in body:
        raise ValueError(body["fails"])
    return []


def publish(inbox, message, tx):
    return [
        inbox.publish(tx, to, body, attributes=attributes, maximum_message_size=1024, caused_by=message)
        for to, body, attributes in message.body.get("publish", [])
    ]


def on_postgres(db=lambda: psycopg.connect(URL), is_bulk=False, **options):
    inbox = create_inbox("python", db, **USUAL, **options)

    def handle(messages, tx):
        for message in messages:
            work(message.id, message.body, tx.connection().exec_driver_sql if db is engine else tx.execute)
            publish(inbox, message, tx)

    return inbox.bulk_handler(handle) if is_bulk else inbox.handler(lambda message, tx: handle([message], tx))


def at_once(**options):
    async def connect():
        return await psycopg.AsyncConnection.connect(URL)

    inbox = create_inbox("python", connect, concurrency=3, **USUAL, **options)

    @inbox.handler
    async def handle(message, tx):
        await tx.execute(f"SELECT 'query of {message.id}'")
        work(message.id, message.body)
        for stored in publish(inbox, message, tx):
            await stored

    return handle


def in_own_transaction(**options):
    connection = psycopg.connect(URL, autocommit=True)

    @exactly_once("python", connection.execute, **options)
    def handle(record, claim):
        with connection.transaction():
            claim(connection)
            work(record["messageId"], json.loads(record["body"]), connection.execute)

    return handle


def on_redis(**options):
    @once_on_redis("python", redis.Redis.from_url(os.environ["REDIS_URL"], protocol=2), **options)
    async def handle(record, _):
        work(record["messageId"], json.loads(record["body"]))

    return handle


def on_dynamodb(**options):
    return create_dynamodb_inbox("python", boto3.client("dynamodb"), table="spans", **options).handler(lambda it: work(it.id, it.body))


FORMS = {
    "inbox": on_postgres,
    "at once": at_once,
    "orm": lambda **options: on_postgres(engine, join=True, **options),
    "sns": lambda **options: on_postgres(unwrap=["sns"], **options),
    "bulk": lambda **options: on_postgres(is_bulk=True, **options),
    "own": in_own_transaction,
    "dynamodb": on_dynamodb,
    "redis": on_redis,
}


def id_of(context):
    return context and f"00-{context.trace_id:032x}-{context.span_id:016x}-0{context.trace_flags & 1}"


def shown(span):
    return {
        "name": span.name,
        "kind": span.kind.name,
        "id": id_of(span.context),
        "parent": id_of(span.parent),
        "links": [id_of(it.context) for it in span.links],
        "attributes": dict(span.attributes),
        "rest": [[dict(it.attributes) for it in span.events], span.status.description],
    }


for line in sys.stdin:
    event = json.loads(line)["event"]
    try:
        with still_clock.standing_still():
            answer = FORMS[event.pop("form")](tracer=TRACERS.get(event.pop("tracer")))(event, None)
    except Exception as error:  # noqa: BLE001 - the test shows it
        answer = {"error": str(error)}
    print(json.dumps({**answer, "spans": [shown(it) for it in ended]}), flush=True)
    ended.clear()
