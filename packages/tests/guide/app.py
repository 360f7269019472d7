from lambda_inbox import create_inbox
from lambda_inbox.connect import connect

inbox = create_inbox("payments", connect, key="/id")


@inbox.handler
def handler(message, tx):
    charged = tx.execute("UPDATE account SET balance = balance - %(amount)s WHERE id = %(account)s", message.body)
    if charged.rowcount == 0:
        raise LookupError("there is no such account")
