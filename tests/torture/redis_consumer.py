"""The twin of redis_consumer.rs for Python, with redis-py."""

import itertools
import json
import os
import signal
import sys
import threading
import time

import redis
from lambda_inbox import JsonPointer, once_on_redis

# The journal's word for an outcome.
WORDS = {"processed": "done", "duplicate": "done", "busy": "busy", "unknown": "unconfirmed"}

journal, runs = os.open(os.environ["JOURNAL"], os.O_WRONLY | os.O_APPEND), itertools.count()
sys.excepthook = lambda _, error, __: isinstance(error, OSError) or print(f"panicked: {error!r}", file=sys.stderr)
# Many libraries start a thread, and it must change nothing.
threading.Thread(target=threading.Event().wait, daemon=True).start()


def note(what, number, run):
    os.write(journal, f"{what} {number} {os.getpid()} {run}\n".encode())


def work(record, number, trouble, run):
    time.sleep(number % 7 / 1000)
    if "kill" in record["messageAttributes"]:
        os.kill(os.getpid(), signal.SIGKILL)
    if not trouble.startswith(("slow-", "always-")) and record["attributes"]["ApproximateReceiveCount"] != "1":
        trouble = ""
    if trouble not in ("hangs", "fails"):
        note("effect", number, run)
    if not trouble:
        return
    note(trouble, number, run)
    if trouble.startswith("fails"):
        raise ValueError(trouble)
    if trouble == "always-blocks":
        # As in a call into C, no signal ends the sleep.
        signal.signal(signal.SIGALRM, signal.SIG_IGN)
    time.sleep(int(trouble.removeprefix("slow-")) / 1000 if trouble.startswith("slow-") else 3600)


@once_on_redis(os.environ["SERVICE"], redis.Redis.from_url(os.environ["LAMBDA_INBOX_REDIS_URL"]), key=JsonPointer("/number", scope="mail"))
def consume(record, _):
    mail, run = json.loads(record["body"]), next(runs)
    try:
        note("begin", mail["number"], run)
        work(record, mail["number"], mail["trouble"] or "", run)
    finally:
        note("end", mail["number"], run)


def handler(event, context):
    numbers = {record["messageId"]: json.loads(record["body"])["number"] for record in event["Records"]}
    context.print_outcome = lambda id, outcome, reason: outcome in WORDS and note(WORDS[outcome], numbers[id], 0)
    return consume(event, context)
