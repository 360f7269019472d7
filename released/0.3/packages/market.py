"""Functions of create_inbox on plain connections: options, keys, an adapter, sets, and the functions of a deployment."""

import json
import logging
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Literal

from lambda_inbox import (
    Adapter,
    Attribute,
    BulkError,
    Custom,
    DeduplicationId,
    EventBridgeId,
    Inbox,
    InboxMessage,
    JsonPointer,
    KeyContent,
    MessageId,
    Permanent,
    SnsId,
    create_inbox,
)
from lambda_inbox.connect import connect
from lambda_inbox.functions import migrate_handler, prune_handler
from psycopg import Connection, Cursor


@dataclass
class Order:
    id: str


def order(body: Any) -> Order:
    return Order(body["id"])


def check(message: InboxMessage[Order]) -> None:
    if message.body.id == "fails":
        raise ValueError("not now")


def book(tx: Connection[Any] | Cursor[Any], what: str) -> None:
    tx.execute("INSERT INTO booking VALUES (%s)", [what])


inbox: Inbox[Order, Connection[Any], Literal[False]]
inbox = create_inbox("payments", connect, schema=order, failure_log=True, logger=logging.getLogger("market"))


@inbox.handler
def plain(message: InboxMessage[Order], tx: Connection[Any]) -> None:
    book(tx, message.body.id)
    check(message)


class Cursors:
    @contextmanager
    def transaction(self) -> Iterator[Cursor[Any]]:
        with connect(application_name="market") as connection:
            yield connection.cursor()

    def query(self, sql: str, tx: Cursor[Any]) -> object:
        return tx.execute(sql)


adapter: Adapter[Cursor[Any]] = Cursors()


@create_inbox("payments", adapter, schema=order).handler
def adapted(message: InboxMessage[Order], tx: Cursor[Any]) -> None:
    book(tx, message.body.id)
    check(message)


@inbox.bulk_handler
def bulk(messages: list[InboxMessage[Order]], tx: Connection[Any]) -> None:
    book(tx, " ".join(it.body.id for it in messages))
    if named := [it for it in messages if it.body.id == "named"]:
        raise BulkError([(it, ValueError("no such item")) for it in named])
    for message in messages:
        check(message)


texts = create_inbox("payments", connect, json=False, partition_order=False)


@texts.handler
def stream(message: InboxMessage[str], tx: Connection[Any]) -> None:
    if "poison" in message.body and "IS_FIXED" not in os.environ:
        raise Permanent("never")
    book(tx, f"{(message.kafka_key or b'').decode()} {message.body}")
    texts.publish(tx, "arn:aws:sqs:eu-central-1:111122223333:invoices.fifo", message.body, group="shop")


def describe(message: InboxMessage[Any], tx: Connection[Any]) -> None:
    sns, event = message.sns, message.event_bridge
    seen = {
        "id": message.id,
        "body": message.body,
        "text": message.text,
        "key": [message.key.source, message.key.id],
        "idempotency_key": message.idempotency_key,
        "ref": message.attributes["ref"],
        "group": message.group,
        "receives": message.receive_count,
        "sent_at": message.sent_at and round(1000 * message.sent_at.timestamp()),
        "queue": message.record["eventSourceARN"],
        "has_time": message.context.get_remaining_time_in_millis() > 0,
        "sns": sns and [sns.message_id, sns.topic_arn],
        "event": event and [event.id, event.source, event.detail_type],
    }
    book(tx, json.dumps(seen))


def unwrapping(key: MessageId | JsonPointer | Attribute | SnsId | EventBridgeId | DeduplicationId | Custom) -> Callable[[Any, Any], object]:
    return create_inbox("payments", connect, unwrap=["sns", "event_bridge"], key=key, handles_s3_test_events=True).handler(describe)


def own_key(content: KeyContent) -> str:
    return f"{content.body['id']}+{content.attributes['ref']}"


by_message = unwrapping(MessageId(ignoring_attributes=True, with_content=False))
by_scope = unwrapping(JsonPointer("/id", scope_at="/kind"))
by_attribute = unwrapping(Attribute("ref", scope="refs"))
by_sns = unwrapping(SnsId())
by_event = unwrapping(EventBridgeId(replays_run_again=True))
by_deduplication = unwrapping(DeduplicationId(asserted_unique=True))
by_function = unwrapping(Custom("own", own_key))
reporting = create_inbox("payments", connect, key="/id", may_differ=["/at"]).handler(describe)
skipping = create_inbox("payments", connect, key="/id", mismatch="skip").handler(describe)

migrate = migrate_handler(sql="CREATE TABLE IF NOT EXISTS booking (what text, place serial)")
prune = prune_handler(
    consumers=["payments"],
    retention="28d",
    source_retention="18d",
    failure_retention="30d",
    outbox_retention="7d",
    publish_to=[os.environ["QUEUE"]] if "QUEUE" in os.environ else None,
)
