"""The function with which `fill` commits and parks records of other sources."""

import os
from typing import Any

import psycopg
from lambda_inbox import Claim, Permanent, exactly_once

connection = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)


@exactly_once("payments", connection)
def handler(record: dict[str, Any], claim: Claim) -> None:
    if "poison" in record["body"]:
        raise Permanent("never")
    with connection.transaction():
        claim(connection)
        connection.execute("INSERT INTO booking VALUES (%s)", [record["body"]])
