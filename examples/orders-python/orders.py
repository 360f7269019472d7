"""Takes an order from SNS, books it once, and asks the next service for its payment."""

import os

import boto3
from lambda_inbox import InboxMessage, create_inbox
from schema import OrderPlaced, OrderRow
from sqlalchemy import make_url
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

url = make_url(os.environ["DATABASE_URL"]).set(drivername="postgresql+psycopg")
inbox = create_inbox(
    "orders",
    create_async_engine(url),
    unwrap=["sns"],
    key="/order/id",
    schema=OrderPlaced,
    sqs=boto3.client("sqs"),
)


@inbox.handler
async def handler(message: InboxMessage[OrderPlaced], tx: AsyncSession) -> None:
    order = message.body.order
    tx.add(OrderRow(id=order.id, customer=order.customer, amount=order.amount))
    payment = {"payment_id": order.id, "from": order.customer, "to": "shop", "amount": order.amount}
    await inbox.publish(tx, os.environ["PAYMENTS_QUEUE"], payment)
