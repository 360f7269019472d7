from typing import Any

import psycopg

from lambda_inbox import InboxMessage, create_inbox
from lambda_inbox.connect import connect

inbox = create_inbox("payments", connect)  # connect reads DATABASE_URL


@inbox.handler
def handler(message: InboxMessage[Any], tx: psycopg.Connection) -> None:
    charged = tx.execute("UPDATE account SET balance = balance - %(amount)s WHERE id = %(account)s", message.body)
    if charged.rowcount == 0:
        raise LookupError("there is no such account")  # otherwise it counts as processed
