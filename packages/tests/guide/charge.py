from lambda_inbox import InboxMessage, create_inbox
from lambda_inbox.connect import connect
from psycopg import Connection
from pydantic import BaseModel


class Payment(BaseModel):
    account: int
    amount: int


inbox = create_inbox("payments", connect, schema=Payment)


@inbox.handler
def handler(message: InboxMessage[Payment], tx: Connection) -> None:
    payment = message.body
    charged = tx.execute("UPDATE account SET balance = balance - %s WHERE id = %s", [payment.amount, payment.account])
    if charged.rowcount == 0:
        raise LookupError("there is no such account")
