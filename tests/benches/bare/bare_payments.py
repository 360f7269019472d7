"""The function that `init` generates, written by hand with its own inbox table."""

from typing import Any

import psycopg
from payments_base import Payment, connect, save

CLAIM = "INSERT INTO inbox (consumer, message_id) VALUES ('payments', %s) ON CONFLICT DO NOTHING"


def handler(event: dict[str, Any], _context: object) -> dict[str, Any]:
    connection, failures = connect(), []
    for record in event["Records"]:
        try:
            payment = Payment.model_validate_json(record["body"])
            with connection.transaction():
                if connection.execute(CLAIM, [payment.id]).rowcount == 1:
                    save(payment)
        except (psycopg.Error, ValueError):
            failures.append({"itemIdentifier": record["messageId"]})
    return {"batchItemFailures": failures}
