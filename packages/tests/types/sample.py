from typing import Any

import psycopg
import redis
from lambda_inbox import Claim, Function, Handler, Permanent, exactly_once, once_on_redis

connection = psycopg.connect(autocommit=True)


@exactly_once("payments", connection, attribute="payment-id")
def handler(record: dict[str, Any], claim: Claim) -> None:
    if not record["body"]:
        claim.nothing()
        return
    if record.get("bytes", b"") is None:
        raise Permanent("a tombstone")
    with connection.transaction():
        claim(connection)


response: dict[str, Any] = handler({"Records": []}, None)


@once_on_redis("mail", redis.Redis(), retention="4d")
async def mailer(record: dict[str, Any], idempotency_key: str) -> None:
    print(record["messageId"], idempotency_key)


response = mailer({"Records": []}, None)


def wrapped(inner: Handler) -> Function:
    return exactly_once("payments", connection)(inner)
