"""The stack's functions. LIBRARIES saves installing the package and its driver into the build."""

import os
import sys

sys.path += os.environ["LIBRARIES"].split(os.pathsep)

from lambda_inbox import create_inbox
from lambda_inbox.connect import connect
from lambda_inbox.functions import migrate_handler


@create_inbox("bakery", connect, key="/id").handler
def handler(message, tx):
    tx.execute("INSERT INTO loaf VALUES (%s, %s)", [message.body["id"], message.record["attributes"]["MessageGroupId"]])


def echo(event, context):
    if event == "fail":
        raise RuntimeError("burnt")
    return {"event": event}


migrate = migrate_handler()
