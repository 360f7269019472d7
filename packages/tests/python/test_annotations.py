"""From Python 3.14, a function's annotations may use names that only the type checker knows."""

# ruff: noqa: TC004

import sys
import unittest
from functools import partial, wraps
from typing import TYPE_CHECKING, Annotated

import boto3
import psycopg
import redis
from python.test_python import BOOKED, Case, Effect, create_inbox, exactly_once

from lambda_inbox import Custom, once_on_redis  # isort: skip
from lambda_inbox.dynamodb import create_dynamodb_inbox  # isort: skip

if TYPE_CHECKING:
    from lambda_inbox import InboxMessage
    from sqlalchemy import Engine
    from sqlalchemy.orm import Session


def logged(function):
    @wraps(function)
    def wrapper(*arguments):
        return function(*arguments)

    return wrapper


@unittest.skipIf(sys.version_info < (3, 14), "older versions evaluate annotations when a function is defined")
class Annotations(Case):
    def test_each_kind_of_callable_can_be_a_handler(self):
        def credit(message: InboxMessage, tx: Session) -> None:
            tx.add(Effect(id=message.id))

        class Ledger:
            def __call__(self, message: InboxMessage, tx: Session) -> None:
                credit(message, tx)

        for handler in credit, logged(credit), partial(credit), Ledger(), Ledger().__call__:
            with self.subTest(handler):
                self.assertEqual(self.deliver(create_inbox("payments", self.engine()).handler(handler), ""), [BOOKED])

    def test_annotations_may_use_type_stubs_or_comprehensions(self):
        limits = {"amount": 100}

        # `int[str]` stands for a class that is generic only in its type stubs.
        def with_stubs(message: int[str], tx: psycopg.OnlyInStubs): ...
        def with_comprehension(message: Annotated[dict, [name for name, _ in limits.items()]], tx): ...

        for handler in with_stubs, with_comprehension:
            create_inbox("payments", self.engine()).handler(handler)

    def test_a_bulk_handler(self):
        @create_inbox("payments", self.engine()).bulk_handler
        def function(messages: list[InboxMessage], tx: Session):
            tx.add_all(Effect(id=message.id) for message in messages)

        self.assertEqual(self.deliver(function, "a", "b"), [BOOKED] * 2)

    def test_a_joined_handler_with_a_key_function_a_schema_and_outside_work(self):
        engine = self.engine()

        def key(message: InboxMessage) -> str:
            return "order-1"

        def schema(body: InboxMessage) -> InboxMessage:
            return body

        def insert(db: Engine, id: str = "audit") -> None:
            with db.begin() as connection:
                connection.execute(Effect.__table__.insert().values(id=id))

        inbox = create_inbox("joined", engine, join=True, key=Custom("orders", key), schema=schema)

        @inbox.handler
        @logged
        def function(message: InboxMessage):
            inbox.outside(insert)
            insert(engine, message.record["messageId"])

        self.assertEqual(self.deliver(function, ""), [BOOKED])
        self.assertEqual(self.database.one("SELECT count(*) FROM effect WHERE id = 'audit'"), 1)

    def test_the_other_entry_points_load(self):
        def send(message: InboxMessage): ...
        def own_transaction(record: InboxMessage, claim: Session): ...

        credentials = {"aws_access_key_id": "test", "aws_secret_access_key": "test"}
        dynamodb = boto3.client("dynamodb", "eu-west-1", endpoint_url="http://127.0.0.1:9", **credentials)
        create_dynamodb_inbox("payments", dynamodb, table="inbox").handler(send)
        once_on_redis("payments", redis.Redis(host="127.0.0.1", port=9))(send)
        exactly_once("payments", lambda sql: None)(own_transaction)

    def test_a_handler_with_the_wrong_parameters_is_still_refused(self):
        def without_tx(message: InboxMessage): ...
        def whole_event(event: InboxMessage, context: Session): ...

        inbox = create_inbox("payments", self.engine())
        self.assertRaisesRegex(TypeError, "two arguments", inbox.handler, without_tx)
        self.assertRaisesRegex(TypeError, r"not \(event, context\)", inbox.handler, whole_event)
