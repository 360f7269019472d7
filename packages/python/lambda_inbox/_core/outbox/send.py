"""Sends messages to queues and topics, as many in a request as fit."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

from ..ground.address import Address, address_of
from ..ground.aws import ENTRIES_MAX, call_all, response_of, text_of, url_of

# How large a request may be.
BYTES_MAX = {"sqs": 1024 * 1024, "sns": 256 * 1024}

# The lowest MaximumMessageSize that a queue can have.
SIZE_LIMIT_MIN = 1024

# Codes of status 400 that have nothing to do with a message.
NOT_OF_A_MESSAGE = re.compile(
    "Signature|Authentication|RequestExpired|InvalidAddress|InvalidSecurity|AccessDenied|NotAuthorized|UnrecognizedClient|"
    "NonExistentQueue|QueueDoesNotExist|Throttl|Kms|KMS|InvalidClientTokenId|ExpiredToken"
)

# A row as the SQL function lock_unsent returns it.
Row = dict[str, Any]


class Answer(NamedTuple):
    row: Row
    # It is "sent", "refused" if the message itself is at fault, or "failed".
    result: str
    error: str | None = None


class Request(NamedTuple):
    address: Address
    rows: list[Row]

    def has_room_for(self, row: Row) -> bool:
        return len(self.rows) < ENTRIES_MAX and sum(it["size"] for it in [*self.rows, row]) <= BYTES_MAX[self.address.service]


async def send(clients: dict[str, Any], rows: list[Row], until: float, is_async: bool) -> list[Answer]:
    """Returns an answer for each row. What AWS takes after `until` is sent twice."""
    answers = []
    requests = _requests(rows)
    while requests:
        responses = await call_all([_call(clients[it.address.service], it) for it in requests], until, is_async)
        alone = []
        for (address, some), response in zip(requests, responses):
            if len(some) > 1 and isinstance(response, Exception) and _is_refusal(response):
                # One message may be to blame for the whole request.
                alone += [Request(address, [row]) for row in some]
            else:
                answers += [_answer(row, response) for row in some]
        requests = alone
    return answers


def _requests(rows: list[Row]) -> list[Request]:
    requests = []
    latest: dict[str, Request] = {}
    for row in rows:
        request = latest.get(row["destination"])
        if not request or not request.has_room_for(row):
            address = address_of(row["destination"])
            assert address, "we ask only for destinations that publish has read"
            request = latest[row["destination"]] = Request(address, [])
            requests.append(request)
        request.rows.append(row)
    return requests


def _call(client: Any, request: Request) -> Callable[[], Any]:
    address, rows = request
    if address.service == "sqs":
        return partial(client.send_message_batch, QueueUrl=url_of(client, address), Entries=[_queue_entry(row) for row in rows])
    entries = [_entry(row, Message=row["body"]) for row in rows]
    return partial(client.publish_batch, TopicArn=address.arn, PublishBatchRequestEntries=entries)


def _queue_entry(row: Row) -> dict[str, Any]:
    system = {"AWSTraceHeader": {"DataType": "String", "StringValue": row["trace"]}} if "trace" in row else None
    return _entry(row, MessageBody=row["body"], DelaySeconds=row.get("delay_seconds"), MessageSystemAttributes=system)


def _entry(row: Row, **fields: Any) -> dict[str, Any]:
    fields.update(Id=row["id"], MessageAttributes=row["attributes"])
    fields.update(MessageGroupId=row.get("group_id"), MessageDeduplicationId=row.get("deduplication_id"))
    return {name: value for name, value in fields.items() if value is not None}


def _is_refusal(error: Exception) -> bool:
    status, code = response_of(error)
    return status == 400 and not NOT_OF_A_MESSAGE.search(code)


def _answer(row: Row, response: Any) -> Answer:
    if isinstance(response, Exception):
        return _failure(row, _is_refusal(response), text_of(response))
    # A success may have failed entries in it.
    if any(entry["Id"] == row["id"] for entry in response.get("Successful", [])):
        return Answer(row, "sent")
    for entry in response.get("Failed", []):
        if entry["Id"] == row["id"]:
            code = entry.get("Code", "")
            # Emulators blame themselves for a message that they refuse.
            is_refused = (entry.get("SenderFault") or code.startswith("Invalid")) and not NOT_OF_A_MESSAGE.search(code)
            return _failure(row, is_refused, f"{code}: {entry.get('Message', '')}")
    return _failure(row, False, "AWS's response said nothing about this message")


def _failure(row: Row, is_refused: bool, error: str) -> Answer:
    # Each queue and topic has a size limit of its own, and no code of AWS's says that a message was above it.
    if is_refused and row["size"] > SIZE_LIMIT_MIN:
        error += f" (if the destination's MaximumMessageSize is below {row['size']}, raise it and send the message again)"
    return Answer(row, "refused" if is_refused else "failed", error)
