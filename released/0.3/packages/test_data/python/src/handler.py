from lambda_inbox import InboxMessage, create_inbox
from lambda_inbox.connect import connect
from psycopg import Connection
from pydantic import BaseModel, PositiveInt


class Payment(BaseModel):
    id: str
    account: str
    amount: PositiveInt


# Messages with the same `id` are one payment. The name is stored with each key, so never change it.
# The deployment repeats the name, so that `prune` finds these keys.
inbox = create_inbox("payments", connect, key="/id", schema=Payment)


@inbox.handler
def handler(message: InboxMessage[Payment], tx: Connection) -> None:
    """What you write through `tx` commits exactly once. If you raise, it is rolled back and the message is retried."""
    payment = message.body
    tx.execute(
        "INSERT INTO payment (id, account, amount) VALUES (%s, %s, %s)",
        [payment.id, payment.account, payment.amount],
    )
