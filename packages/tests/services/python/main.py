"""Runs programs with one client, alone or in an inbox. Each line of standard input is a request. See process.py."""

import json
import os
import sys
import time
from types import SimpleNamespace

from background import caches, settle
from service import PlannedFault, Service

name, mode, url = sys.argv[1], json.loads(sys.argv[2])["mode"], os.environ["DATABASE_URL"]


def open_client():
    if name == "django":
        from with_django import Django

        return Django(url)
    if name.startswith("psycopg"):
        from with_drivers import Psycopg, Psycopg2

        return (Psycopg2 if name.startswith("psycopg2") else Psycopg)(url, has_pool=not name.endswith("connection"))
    # The other versions of SQLAlchemy are in folders with their client's name.
    sys.path.insert(0, f"{sys.prefix}/{name}")
    from with_sqlalchemy import SqlAlchemy

    return SqlAlchemy(url, name)


def tell(answer):
    print("answer", json.dumps(answer), flush=True)


def after(step):
    if (fault := request.get("fault")) and fault["after"] == step["number"] and request.pop("fault", None):
        tell("at the fault")
        sys.stdin.readline()
        if fault["act"] == "throw":
            raise PlannedFault


def serve(bodies, connection=None):
    for body in bodies:
        with client.serving(connection):
            Service(client, body, after, mode).run(body["steps"], {})


def in_inbox():
    """The function answers with the reason for each message that has failed."""
    from lambda_inbox import create_inbox

    reasons = {}

    def note(_, extra):
        if "outcome" in extra:
            reasons[extra["message_id"]] = extra.get("reason", extra["outcome"])

    logger = SimpleNamespace(debug=note, info=note, warning=note, error=note)
    inbox = create_inbox("services", client.db, join=mode == "joined", strict=mode == "joined", logger=logger)
    handler = inbox.handler(lambda message, tx: serve([message.body], tx))
    bulk_handler = inbox.bulk_handler(lambda messages, tx: serve([it.body for it in messages], tx))

    def invoke(request):
        reasons.clear()
        ends = time.monotonic() + 60
        context = SimpleNamespace(get_remaining_time_in_millis=lambda: round(1000 * (ends - time.monotonic())))
        failures = (bulk_handler if request["bulk"] else handler)(request["event"], context)["batchItemFailures"]
        return {it["itemIdentifier"]: reasons.get(it["itemIdentifier"], "nothing was logged") for it in failures}

    return invoke


client = open_client()
answer_to = (lambda request: serve(request["bodies"])) if mode == "alone" else in_inbox()
for line in sys.stdin:
    request = json.loads(line)
    has_cut = (request.get("fault") or {}).get("act") == "cut"
    answer = answer_to(request)
    errors = settle()
    if errors and mode == "alone":
        # It is a mistake of the generator.
        raise errors[0]
    if has_cut:
        # A cut connection would also fail the load of a cache without join.
        caches.clear()
    tell(answer or {})
