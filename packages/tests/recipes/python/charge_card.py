"""Charges each order's card once, although the card service has no idempotency keys."""

import cards
from lambda_inbox import InboxMessage, NotDone, create_inbox
from lambda_inbox.connect import connect
from psycopg import Connection

inbox = create_inbox("payments", connect, schema=cards.Order, strict=True)


@inbox.handler
def handler(message: InboxMessage[cards.Order], tx: Connection) -> None:
    order = message.body

    def check() -> str:
        if found := cards.find(order.id):
            return found
        raise NotDone("no charge found")

    charge_id = inbox.once("charge", order.id, lambda: cards.charge(order), check=check)
    tx.execute("INSERT INTO charge VALUES (%s, %s) ON CONFLICT DO NOTHING", [order.id, charge_id])
