"""Lets the timer's signal land at each point of a client, one point after the other, and prints what has gone wrong afterwards.

The arguments are a setup, and a pattern for the "file:function" whose points count. Python sees a signal when a function begins, and
when a call into C returns."""

import logging
import os
import re
import signal
import sys
import uuid
from collections import Counter

import clients
import inbox_clients
import psycopg
from lambda_inbox import create_inbox, exactly_once, once_on_redis

name, places, url = sys.argv[1], re.compile(sys.argv[2]), os.environ["DATABASE_URL"]
logging.disable()
os.environ["AWS_LAMBDA_LOG_LEVEL"] = "fatal"


class OnlyConnection(clients.Psycopg):
    """Code that never connects again."""

    def connect(self):
        self.connection = self.connection or super().connect()
        return self.connection


class Stopper:
    """Stops the work at the first point at which it has not done so before."""

    def __init__(self):
        self.seen, self.point = set(), None

    def __call__(self, frame, event, _):
        place = f"{frame.f_code.co_filename}:{frame.f_code.co_name}"
        point, has_timer = (place, frame.f_lasti, frame.f_back and frame.f_back.f_lineno), signal.getitimer(signal.ITIMER_REAL)[0] > 0
        if event in ("call", "c_return") and has_timer and point not in self.seen and places.search(place):
            self.seen.add(point)
            self.point = point
            sys.setprofile(None)
            # A real signal's handler gets the interrupted frame, whereas raise_signal would give it ours.
            handle = signal.getsignal(signal.SIGALRM)
            # On Redis the first signal only begins a moment of grace.
            handle(signal.SIGALRM, frame)
            handle(signal.SIGALRM, frame)


def arm(record):
    """The stop comes in or after the handler of this message."""
    if record["body"] == '"stop"' and not stopper.point:
        sys.setprofile(stopper)


def own_transaction(client):
    @exactly_once("payments", client.query)
    def handler(record, claim):
        arm(record)
        with client.transaction() as tx:
            claim(tx)
            getattr(tx, "execute", tx)(f"INSERT INTO effect VALUES ('{record['messageId']}')")

    return handler


def with_create_inbox(client):
    @create_inbox("payments", client.db).handler
    def handler(message, tx):
        arm(message.record)
        client.write(tx, message.id)

    return handler


def on_redis():
    import redis

    client = redis.Redis.from_url(os.environ["REDIS_URL"])

    @once_on_redis("payments", client)
    def handler(record, _):
        arm(record)
        assert client.echo(record["messageId"]).decode() == record["messageId"]

    return handler


def deliver(*messages):
    response = function({"Records": [{"messageId": id, "body": body} for id, body in messages]}, None)
    sys.setprofile(None)
    return {failure["itemIdentifier"] for failure in response["batchItemFailures"]}


if name == "redis":
    function = on_redis()
elif name.startswith("create_inbox "):
    function = with_create_inbox(inbox_clients.CLIENTS[name.removeprefix("create_inbox ")](url, 1))
else:
    function = own_transaction(client := (clients.CLIENTS | {"only connection": OnlyConnection})[name](url))

stopper, sent = Stopper(), []
while True:
    stopper.point, (before, stopped, behind, later) = None, (str(uuid.uuid4()) for _ in range(4))
    back = deliver((before, "{}"), (stopped, '"stop"'), (behind, "{}"))
    if not stopper.point:
        break
    if before in back:
        print(f"a finished message has come back after a stop at {stopper.point}")
    if name == "only connection" and client.connection.closed:
        # On Lambda the next invocation would end the process.
        client.connection = None
    # On Redis a stopped handler keeps its claim.
    again = [] if name == "redis" else [*back]
    if deliver(*((id, '"stop"' if id == stopped else "{}") for id in [*again, later])):
        print(f"the function fails after a stop at {stopper.point}")
        break
    sent += [before, stopped, behind, later]

if name != "redis":
    with psycopg.connect(url) as connection:
        if Counter(id for (id,) in connection.execute("SELECT id FROM effect WHERE id = ANY(%s)", [sent])) != Counter(sent):
            print("an effect is missing, or has happened twice")
print(f"{len(stopper.seen)} stops")
