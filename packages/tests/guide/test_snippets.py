"""The guide quotes these tests. test_examples.py runs them."""

import json
import os
from base64 import b64encode
from importlib import import_module
from pathlib import Path

import psycopg
import pytest
from aws_lambda_powertools import Logger
from lambda_inbox import Custom, JsonPointer, Permanent, RetryAfter, create_inbox, once_on_redis
from lambda_inbox.connect import connect
from lambda_inbox.testing import create_database, deliver, deliver_twice, deliver_with_failure, sns_envelope, sqs_event
from redis import Redis
from sqlalchemy import create_engine, text
from sqlalchemy.orm import Session

INVOICES_QUEUE = "arn:aws:sqs:us-east-1:123456789012:invoices"
db = connect
engine = create_engine("postgresql+psycopg://", creator=connect)


@pytest.fixture(scope="session")
def database():
    with create_database() as database:
        yield database


@pytest.fixture(autouse=True)
def tables(database):
    database.query(Path("schema.sql").read_text())


def outcomes(handler, *events):
    return [result.outcome for event in events for result in deliver(handler, event)]


def idle(inbox):
    return inbox.handler(lambda message, tx: None)


def balance(database):
    return database.query("SELECT balance FROM account")[0]["balance"]


def test_a_payment_in_its_own_transaction_is_charged_once_and_fails_without_its_account(database):
    payment, stray = (sqs_event({"account": account, "amount": 10}) for account in (7, 8))

    assert outcomes(import_module("own_transaction").handler, payment, payment, stray) == ["processed", "duplicate", "failed"]
    assert balance(database) == 90


def test_the_key_comes_from_the_body_of_an_sns_message():
    inbox = create_inbox("orders", db, unwrap=["sns"], key="/order/id")

    events = [sqs_event(sns_envelope({"order": {"id": id}})) for id in ("o-1", "o-1", "o-2")]
    assert outcomes(idle(inbox), *events) == ["processed", "duplicate", "processed"]


def test_the_scope_comes_from_the_body():
    inbox = create_inbox("orders", db, key=JsonPointer("/order/id", scope_at="/type"))

    events = [sqs_event({"type": kind, "order": {"id": "o-1"}}) for kind in ("confirmed", "confirmed", "cancelled")]
    assert outcomes(idle(inbox), *events) == ["processed", "duplicate", "processed"]


def test_a_function_makes_the_key():
    key = Custom("orders", lambda message: message.text.split(";")[0])
    inbox = create_inbox("orders", db, json=False, key=key)

    assert outcomes(idle(inbox), *map(sqs_event, ["17;ann", "17;bob", "18;ann"])) == ["processed", "mismatch", "processed"]


def test_a_nested_transaction_that_fails_leaves_the_rest(database):
    customer = 0

    @create_inbox("points", db).handler
    def handler(message, tx):
        tx.execute("UPDATE account SET balance = 90")
        try:
            with tx.transaction():
                tx.execute("INSERT INTO point VALUES (%s)", [customer])
        except psycopg.IntegrityError:
            print("the sale is saved without points")

    assert outcomes(handler, sqs_event({})) == ["processed"]
    assert balance(database) == 90


def test_a_handler_asks_for_a_pause():
    bank_is_closed = True

    @create_inbox("bank", db).handler
    def handler(message, tx):
        if bank_is_closed:
            raise RetryAfter(600, "the bank is closed")

    [result] = deliver(handler, sqs_event({}))
    assert result.outcome == "failed"
    assert "the bank is closed" in result.reason


def test_any_transaction_can_publish(database):
    inbox = create_inbox("shop", engine)

    with Session(engine) as session, session.begin():
        session.execute(text("UPDATE account SET balance = balance - 10 WHERE id = 7"))
        inbox.publish(session, INVOICES_QUEUE, {"account": 7, "amount": 10})
    inbox.send()

    assert [message.body for message in database.take_published()] == [{"account": 7, "amount": 10}]


def test_an_adapter_rolls_back_and_commits(database):
    class MyAdapter:
        def transaction(self):  # a context manager that gives tx
            return engine.begin()

        def query(self, sql, tx):
            return tx.exec_driver_sql(sql)

    inbox = create_inbox("payments", MyAdapter())

    @inbox.handler
    def handler(message, tx):
        tx.exec_driver_sql("UPDATE account SET balance = balance - 10")

    deliver_with_failure(handler, sqs_event({}))
    assert balance(database) == 90


def test_middleware_goes_around_the_function():
    logger = Logger()
    inbox = create_inbox("orders", db, logger=logger)

    @logger.inject_lambda_context
    @inbox.handler
    def handler(message, tx):
        logger.info("processing %s", message.id)

    assert [result.outcome for result in deliver_twice(handler, sqs_event({}))] == ["processed", "duplicate"]


def kafka_event(offset, key, body=None):
    value = body and b64encode(json.dumps(body).encode()).decode()
    record = {"topic": "products", "partition": 0, "offset": offset, "timestamp": 1, "key": b64encode(key).decode(), "value": value}
    return {"eventSource": "aws:kafka", "records": {"products-0": [record]}}


def test_a_table_follows_a_topic(database):
    inbox = create_inbox("products", connect)

    @inbox.handler
    def handler(message, tx):
        if len(message.kafka_key or b"") != 8:
            raise Permanent("the key is no 64-bit number")
        id = int.from_bytes(message.kafka_key, "big", signed=True)
        tx.execute("DELETE FROM product WHERE id = %s", [id])
        if message.body is not None:
            tx.execute("INSERT INTO product VALUES (%s, %s)", [id, message.body["name"]])

    one, two = (id.to_bytes(8, "big") for id in (1, 2))
    events = [kafka_event(0, one, {"name": "tea"}), kafka_event(1, two, {"name": "jam"}), kafka_event(2, one), kafka_event(3, b"short")]
    assert outcomes(handler, *events) == ["processed", "processed", "processed", "poison"]
    assert database.query("TABLE product") == [{"id": 2, "name": "jam"}]


def test_a_webhook_is_called_once_on_redis():
    sent = []

    def call_webhook(body, idempotency_key):
        sent.append(body)

    redis = Redis.from_url(os.environ["REDIS_URL"])

    @once_on_redis("webhooks", redis)
    def handler(record, idempotency_key):
        call_webhook(record["body"], idempotency_key)

    deliver_twice(handler, sqs_event("hello"))
    assert sent == ["hello"]


def test_a_service_joins_and_its_note_does_not(database):
    orders = import_module("service")
    engine = orders.engine
    inbox = create_inbox("orders", engine, join=True)

    @inbox.handler
    def handler(message):
        orders.place(message.body)

    @inbox.handler
    def noting(message):
        inbox.outside(lambda: orders.note_attempt(message.id))

    for it in handler, noting:
        deliver_with_failure(it, sqs_event({"account": 7, "amount": 10}))
    assert (balance(database), len(database.query("SELECT id FROM attempt"))) == (90, 2)
