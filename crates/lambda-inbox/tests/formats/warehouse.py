"""The function with which `fill` publishes with a traceparent and stores records."""

from typing import Any

from lambda_inbox import InboxMessage, Permanent, create_inbox
from lambda_inbox.connect import connect
from opentelemetry.sdk.trace import TracerProvider
from psycopg import Connection

INVOICES = "arn:aws:sqs:eu-central-1:111122223333:invoices.fifo"

tracer = TracerProvider().get_tracer("warehouse")
inbox = create_inbox("payments", connect, tracer=tracer, json=False, partition_order=False)


@inbox.handler
def traced(message: InboxMessage[str], tx: Connection[Any]) -> None:
    if "poison" in message.body:
        raise Permanent("never")
    tx.execute("INSERT INTO booking VALUES (%s)", [message.body])
    inbox.publish(tx, INVOICES, message.body, group="shop")
