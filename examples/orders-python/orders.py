"""Takes an order from SNS, saves it once, and asks the next service for its payment."""

import os

import boto3
from lambda_inbox import InboxMessage, create_inbox
from lambda_inbox.connect import connect
from schema import OrderPlaced, OrderRow
from sqlalchemy import create_engine
from sqlalchemy.orm import Session

engine = create_engine("postgresql+psycopg://", creator=connect)
inbox = create_inbox(
    "orders",
    engine,
    unwrap=["sns"],
    key="/order/id",
    schema=OrderPlaced,
    sqs=boto3.client("sqs"),
)


@inbox.handler
def handler(message: InboxMessage[OrderPlaced], tx: Session) -> None:
    order = message.body.order
    tx.add(OrderRow(id=order.id, customer=order.customer, amount=order.amount))
    payment = {"payment_id": order.id, "from": order.customer, "to": "shop", "amount": order.amount}
    inbox.publish(tx, os.environ["PAYMENTS_QUEUE"], payment)
