"""The function for one database. A payment with `to` is a transfer, and one without is a credit."""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any

import boto3
import psycopg
from lambda_inbox import InboxMessage, JsonPointer, create_inbox
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from pydantic import BaseModel, PositiveInt

sqs = boto3.client("sqs")


class Payment(BaseModel):
    id: str
    tenant: str
    amount: PositiveInt
    to: str | None = None


def function_for(url: str) -> Callable[[Any, Any], dict[str, Any]]:
    key = JsonPointer("/id", scope_at="/tenant")
    # The server's certificate is verified, unless the URL has another sslmode.
    url = make_conninfo(url, sslmode=conninfo_to_dict(url).get("sslmode", "verify-full"))
    # Without prepared statements, the connection also works behind a pooler.
    inbox = create_inbox("bank", lambda: psycopg.connect(url, prepare_threshold=None), key=key, schema=Payment, sqs=sqs)

    @inbox.handler
    def handler(message: InboxMessage[Payment], tx: psycopg.Connection) -> None:
        payment = message.body
        change = -payment.amount if payment.to else payment.amount
        if not tx.execute("UPDATE tenant_account SET balance = balance + %s WHERE tenant = %s", [change, payment.tenant]).rowcount:
            raise LookupError("this database does not have the tenant")
        if payment.to:
            credit = {"id": f"{payment.tenant}/{payment.id}", "tenant": payment.to, "amount": payment.amount}
            inbox.publish(tx, os.environ["PAYMENTS_QUEUE"], credit)

    return handler
