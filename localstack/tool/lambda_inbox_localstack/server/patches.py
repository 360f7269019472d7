"""Adapts LocalStack for a stack test: it redelivers on request, retries without delay, and records each message's history.

Each message gets a file in `deliveries`, with a line `received` for each delivery, and then `deleted` or `dead-lettered`.
We observe the poller and not the function's response, because the mapping's settings decide what is deleted.

A short visibility timeout would send healthy messages to the DLQ on a slow machine, and the queue's counts also reach zero during retries.
"""

import os
import re
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

from botocore.exceptions import ClientError
from localstack.aws.api import ServiceException
from localstack.services.lambda_ import provider
from localstack.services.lambda_.event_source_mapping.pollers.sqs_poller import SqsPoller
from localstack.services.lambda_.provider import LambdaProvider
from localstack.services.secretsmanager.provider import SecretsmanagerProvider
from localstack.services.sqs.models import FifoQueue, StandardQueue
from localstack.utils.patch import patch

from .. import REDELIVER
from . import calls

DELIVERIES = Path(os.environ["INBOX_STACK"], "deliveries")
DELIVERIES.mkdir()
_redelivered: set[str] = set()
_deleted_receipts: set[str] = set()


@patch(SqsPoller.handle_messages)
def handle_messages(original: Callable, poller: Any, messages: list[dict]) -> None:
    for message in messages:
        _record(message, "received")
    # LocalStack parses JSON bodies for its filters, and would then encode them again, which turns 10.50 into 10.5.
    bodies = {message["MessageId"]: message["Body"] for message in messages}
    poller.filter_events = lambda events: [it | {"body": bodies[it["messageId"]]} for it in SqsPoller.filter_events(poller, events)]
    # The function's log has the error. Raising it would leave the other FIFO groups of this poll in flight.
    with suppress(Exception):
        original(poller, messages)
    retried = [message["ReceiptHandle"] for message in messages if message["ReceiptHandle"] not in _deleted_receipts]
    if retried:
        calls.skip_delays()
    # Unlike a short visibility timeout, this waits for the invocation, so a slow machine doesn't use up a message's receives.
    for receipt in retried:
        with suppress(ClientError):  # The handler or the test may have deleted the message.
            poller.source_client.change_message_visibility(QueueUrl=poller.queue_url, ReceiptHandle=receipt, VisibilityTimeout=0)


@patch(SqsPoller.delete_messages)
def delete_messages(original: Callable, poller: Any, messages: list[dict], succeeded: set[str]) -> None:
    # We skip the first deletion and not the first receive, so that the redelivery always follows the commit.
    marked = {message["MessageId"] for message in messages if REDELIVER in (message.get("MessageAttributes") or {})}
    deleted = succeeded - (marked - _redelivered)
    _redelivered.update(marked & succeeded)
    original(poller, messages, deleted)
    for message in messages:
        if message["MessageId"] in deleted:
            _deleted_receipts.add(message["ReceiptHandle"])
            _record(message, "deleted")


def put(original: Callable, queue: Any, message: dict, **options: Any) -> Any:
    stored = original(queue, message, **options)
    if "DeadLetterQueueSourceArn" in message.get("Attributes", {}):
        _record(message, "dead-lettered")
    return stored


patch(StandardQueue.put)(put)
patch(FifoQueue.put)(put)


@patch(LambdaProvider._resolve_vpc_id)
def resolve_vpc_id(*_: object) -> str:
    """Accepts any subnet, because a template may name those of the user's account."""
    return "vpc-00000000"


def find_secret(original: Callable, secrets: Any, context: Any, request: dict) -> Any:
    """Falls back to the name, because a secret from --before can't have the account, suffix or version ID of the real one."""
    try:
        return original(secrets, context, request)
    except ServiceException:
        _, is_arn, name = request["SecretId"].rpartition(":secret:")
        for candidate in [name, re.sub(r"-[A-Za-z0-9]{6}$", "", name)] if is_arn else [name]:
            with suppress(ServiceException):
                return original(secrets, context, {"SecretId": candidate, "VersionStage": request.get("VersionStage")})
        raise


patch(SecretsmanagerProvider.get_secret_value)(find_secret)
patch(SecretsmanagerProvider.describe_secret)(find_secret)


# The ID is a dummy value if it comes from a missing export or a resource that was left out.
provider.SUBNET_ID_REGEX = re.compile("")


def _record(message: dict, event: str) -> None:
    with open(DELIVERIES / message["MessageId"], "a") as history:
        history.write(f"{event}\n")
