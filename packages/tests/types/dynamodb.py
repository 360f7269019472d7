"""With --strict, mypy reports an ignore that is not needed. So each marks a mistake that it must find."""

import boto3
from lambda_inbox import InboxMessage
from lambda_inbox.dynamodb import Writes, create_dynamodb_inbox
from opentelemetry.trace import get_tracer
from pydantic import BaseModel


class Order(BaseModel):
    id: str


inbox = create_dynamodb_inbox("orders", boto3.resource("dynamodb"), schema=Order, table="keys", key="/id", tracer=get_tracer("orders"))


@inbox.handler
def book(message: InboxMessage[Order]) -> Writes:
    return [{"Put": {"TableName": "orders", "Item": {"id": message.body.id}}}]


@create_dynamodb_inbox("orders", boto3.client("dynamodb"), concurrency=2).handler
async def skip(message: InboxMessage[dict[str, str]]) -> Writes:
    return []


def returns_nothing(message: InboxMessage[Order]) -> None: ...


book({}, None)["batchItemFailures"]
inbox.handler(returns_nothing)  # type: ignore[arg-type]
inbox.handler(lambda message: [message.body.amount])  # type: ignore[attr-defined]
create_dynamodb_inbox("orders", None, failure_log=True)  # type: ignore[call-arg]
