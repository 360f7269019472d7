"""Functions on DynamoDB, with plain and with typed values."""

import os
from typing import Any

import boto3
from lambda_inbox import InboxMessage
from lambda_inbox.dynamodb import DynamoDBInbox, Writes, create_dynamodb_inbox


def amount_of(body: Any) -> int:
    return int(body["amount"])


def charge(account: object, amount: object) -> Writes:
    update = {
        "TableName": os.environ["ACCOUNTS"],
        "Key": {"id": account},
        "UpdateExpression": "SET balance = balance - :amount",
        "ConditionExpression": "balance >= :amount",
        "ExpressionAttributeValues": {":amount": amount},
    }
    return [{"Update": update}]


inbox: DynamoDBInbox[int] = create_dynamodb_inbox("payments", boto3.resource("dynamodb"), schema=amount_of)
other = create_dynamodb_inbox(
    "payments", boto3.client("dynamodb"), schema=amount_of, key="/id", table=os.environ["OTHER_KEYS"], retention="20d", concurrency=2
)


@inbox.handler
def plain(message: InboxMessage[int]) -> Writes:
    return charge("ann", message.body) if message.body else []


@other.handler
async def typed(message: InboxMessage[int]) -> Writes:
    return charge({"S": "ann"}, {"N": str(message.body)})
