"""The twin of caller.js."""

import json
import os
import sys

import psycopg
from lambda_inbox import create_inbox
from lambda_inbox.testing import deliver

inbox = create_inbox("payments", lambda: psycopg.connect(os.environ["DATABASE_URL"]))
received = {}


@inbox.handler
def handler(message, _):
    body = message.body
    request = {"id": body["id"]}
    received["value"] = inbox.once(body.get("name", "report"), request, lambda: body["answer"], id=body["id"], **body["options"])


for line in sys.stdin:
    [result] = deliver(handler, json.loads(line))
    print(json.dumps({"delivered": result.outcome, "reason": result.reason, **received}), flush=True)
