"""The handler for the dumps' calls.json. The call returns the order's `result`, or has an unknown outcome if that is null."""

import json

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

    result = inbox.once("charge", {"id": order["id"]}, charge, id=order["id"])
    tx.execute("INSERT INTO charge VALUES (%s, %s)", [order["id"], result])


@inbox.handler
def reports(message, tx):
    """For results.json. The call returns the order's `result`, repeated `times` times in a text or in a JSON list."""
    order = message.body

    def buy():
        print("calling the credit bureau")
        return ([order["result"]] if order["json"] else order["result"]) * order["times"]

    report = inbox.once("report", {"id": order["id"]}, buy, id=order["id"], json=order["json"])
    tx.execute("INSERT INTO charge VALUES (%s, %s)", [order["id"], json.dumps(report)])
