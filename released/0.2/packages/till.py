"""Functions in Python for release 0.2: one for any source on Postgres, and one on Redis."""

import json
import os
from typing import Any

import psycopg
import redis
from lambda_inbox import Claim, Incomplete, Permanent, exactly_once, once_on_redis

ATTRIBUTE, IS_MENDED = os.environ.get("ATTRIBUTE"), "IS_MENDED" in os.environ
connection = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)
client = redis.Redis.from_url(os.environ.get("LAMBDA_INBOX_REDIS_URL", "redis://127.0.0.1:1"))


@exactly_once(os.environ.get("CONSUMER", "shop"), connection, attribute=ATTRIBUTE)
def book(record: dict[str, Any], claim: Claim) -> None:
    if "poison" in record["body"] and not IS_MENDED:
        raise Permanent("never")
    seen = {
        "id": record["messageId"],
        "system": record["eventSource"],
        "group": record["attributes"].get("MessageGroupId"),
        "ref": record["messageAttributes"].get("ref", {}).get("stringValue"),
        "body": record["body"],
        "bytes": record["bytes"] and record["bytes"].hex(),
    }
    with connection.transaction():
        claim(connection)
        connection.execute("INSERT INTO booking VALUES (%s)", [json.dumps(seen)])
        if record["body"] == "fails" and not IS_MENDED:
            raise ValueError("not now")


def handler(event: dict[str, Any], context: Any) -> dict[str, Any]:
    try:
        return book(event, context)
    except Incomplete:
        print("the batch comes again")
        raise


@once_on_redis("mail", client, attribute=ATTRIBUTE, retention=os.environ.get("RETENTION"))
def mail(record: dict[str, Any], idempotency_key: str) -> None:
    if record["body"] == "fails":
        raise ValueError("not now")
    with open("sent", "a", encoding="utf-8") as sent:
        print(idempotency_key, file=sent)
