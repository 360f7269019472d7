"""Moves money between accounts, as examples/payments does in Rust. SQS delivers a payment at least once; it is booked exactly
once."""

import json

from lambda_inbox import Permanent, create_inbox
from lambda_inbox.connect import connect

inbox = create_inbox("payments", connect)


@inbox.handler
def handler(message, tx):
    """All that it writes through `tx` commits once or not at all."""
    payment = message.body
    # A DynamoDB stream sends a change of an item. Our items have the payment's JSON in the attribute `body`.
    if isinstance(payment, dict) and "dynamodb" in payment:
        if payment["eventName"] == "REMOVE":
            return
        payment = json.loads(payment["dynamodb"]["NewImage"]["body"]["S"])
    # No retry mends such a payment. Permanent says so, and a stream then need not wait for it.
    if not isinstance(payment, dict) or not payment.keys() >= {"payment_id", "from", "to", "amount"}:
        raise Permanent("the body is no payment")
    if not isinstance(payment["amount"], (int, float)) or payment["amount"] <= 0:
        raise Permanent("the amount is not positive")

    # Everyone locks in the same order, so that payments in opposite directions cannot deadlock.
    changes = sorted([(payment["from"], -payment["amount"]), (payment["to"], payment["amount"])])
    for account, change in changes:
        changed = tx.execute(
            "UPDATE account SET balance = balance + %(change)s WHERE id = %(id)s AND balance + %(change)s >= 0",
            {"change": change, "id": account},
        )
        if changed.rowcount == 0:
            raise ValueError("an account is not open or does not hold enough")
    tx.execute(
        "INSERT INTO payment (payment_id, from_account, to_account, amount) VALUES (%(payment_id)s, %(from)s, %(to)s, %(amount)s)",
        payment,
    )
