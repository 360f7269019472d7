"""The handler for the dumps' calls.json. The call returns the order's `result`, or has an unknown outcome if that is null."""

from lambda_inbox import create_inbox
from lambda_inbox.connect import connect

inbox = create_inbox("payments", connect)


@inbox.handler
def handler(message, tx):
    order = message.body

    def charge():
        print("calling the card service")
        if order["result"] is None:
            raise RuntimeError("the response was lost")
        return order["result"]

    tx.execute("INSERT INTO charge VALUES (%s, %s)", [order["id"], inbox.once("charge", order["id"], charge)])
