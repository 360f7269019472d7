import os
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError, ConnectTimeoutError, EndpointConnectionError, ParamValidationError
from lambda_inbox import InboxMessage, NotDone, create_inbox
from lambda_inbox.connect import connect
from psycopg import Connection
from pydantic import BaseModel

SENDER = os.environ["SENDER"]
CONTENT = {"Simple": {"Subject": {"Data": "Welcome"}, "Body": {"Text": {"Data": "Thank you for signing up."}}}}


class User(BaseModel):
    id: str
    email: str


inbox = create_inbox("emails", connect, schema=User, key="/id")
ses = boto3.client("sesv2", config=Config(retries={"total_max_attempts": 1}, connect_timeout=2, read_timeout=5))


@inbox.handler
def handler(message: InboxMessage[User], tx: Connection) -> None:
    user = message.body
    email = {"FromEmailAddress": SENDER, "Destination": {"ToAddresses": [user.email]}, "Content": CONTENT}
    email_id = inbox.once("welcome", email, lambda: send(email))
    tx.execute("INSERT INTO welcome_email VALUES (%s, %s)", [user.id, email_id])


def send(email: dict[str, Any]) -> str:
    try:
        sent = ses.send_email(**email)
    except (ConnectTimeoutError, EndpointConnectionError, ParamValidationError) as error:
        raise NotDone("the request was not sent") from error
    except ClientError as error:
        if 400 <= error.response["ResponseMetadata"]["HTTPStatusCode"] < 500:
            raise NotDone("SES refused") from error
        raise
    finally:
        ses.close()  # The next email gets a new connection.
    return str(sent["MessageId"])
