"""Sends each user one welcome email through SES."""

import os
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError
from lambda_inbox import InboxMessage, NotDone, create_inbox
from lambda_inbox.connect import connect
from psycopg import Connection
from pydantic import BaseModel


class User(BaseModel):
    id: str
    email: str


def welcome_email(user: User) -> dict[str, Any]:
    return {
        "FromEmailAddress": os.environ["SENDER"],
        "Destination": {"ToAddresses": [user.email]},
        "Content": {"Simple": {"Subject": {"Data": "Welcome"}, "Body": {"Text": {"Data": "Thank you for signing up."}}}},
    }


def is_4xx(error: ClientError) -> bool:
    status: int = error.response["ResponseMetadata"]["HTTPStatusCode"]
    return 400 <= status < 500


inbox = create_inbox("emails", connect, schema=User, strict=True)
ses = boto3.client("sesv2", config=Config(retries={"total_max_attempts": 1}, connect_timeout=5, read_timeout=10))


def send(user: User) -> str:
    try:
        return str(ses.send_email(**welcome_email(user))["MessageId"])
    except ClientError as error:
        if is_4xx(error):
            raise NotDone("SES refused") from error
        raise


@inbox.handler
def handler(message: InboxMessage[User], tx: Connection) -> None:
    inbox.once("welcome", message.body.id, lambda: send(message.body))
