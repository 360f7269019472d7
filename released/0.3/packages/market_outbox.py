"""Functions that publish to the queue in QUEUE and to the topic in TOPIC."""

import os
from typing import Any

import boto3
from lambda_inbox import InboxMessage, RetryAfter, create_inbox
from lambda_inbox.connect import connect
from market import Order, order
from psycopg import Connection

QUEUE, TOPIC = os.environ["QUEUE"], os.environ["TOPIC"]
inbox = create_inbox("payments", connect, schema=order, sqs=boto3.client("sqs"), sns=boto3.client("sns"), retry_pause_max_seconds=900)


@inbox.handler
def one(message: InboxMessage[Order], tx: Connection[Any]) -> None:
    inbox.publish(tx, QUEUE, message.body.id, attributes={"kind": "invoice"}, delay_seconds=0, maximum_message_size=262_144)
    if message.body.id == "fails":
        raise RetryAfter(60, "not now")


@inbox.bulk_handler
def many(messages: list[InboxMessage[Order]], tx: Connection[Any]) -> None:
    for message in messages:
        inbox.publish(tx, QUEUE, message.body.id, caused_by=message)


def own(body: object, context: object) -> str:
    with connect() as tx, tx.transaction():
        published: str = inbox.publish(tx, TOPIC, body, fresh_id=True)
    inbox.send()
    return published
