"""The benchmark's peers in Python. Reads one SQS event a line, and answers each with the seconds that it took."""

import json
import os
import sys
import time
from collections.abc import Callable
from typing import Any

import psycopg

Function = Callable[[dict[str, Any]], None]

CREDIT = "UPDATE account SET balance = balance + 1 WHERE id = %s"
CLAIM = "INSERT INTO inbox (consumer, message_id) VALUES ('bench', %s) ON CONFLICT DO NOTHING RETURNING 1"


def executemany(connection: psycopg.Connection[Any]) -> Function:
    """One transaction for the batch. psycopg sends its statements without waiting for their answers."""

    def function(event: dict[str, Any]) -> None:
        rows = [(record["messageId"], json.loads(record["body"])["account"]) for record in event["Records"]]
        with connection.transaction(), connection.cursor() as cursor:
            cursor.executemany(f"WITH won AS ({CLAIM}) {CREDIT} AND EXISTS (SELECT FROM won)", rows)

    return function


def powertools(connection: psycopg.Connection[Any]) -> Function:
    """The key is in Redis and the effect in Postgres, so a crash between the two books twice."""
    from aws_lambda_powertools.utilities.batch import BatchProcessor, EventType, process_partial_response
    from aws_lambda_powertools.utilities.idempotency import IdempotencyConfig, idempotent_function
    from aws_lambda_powertools.utilities.idempotency.persistence.cache import CachePersistenceLayer

    class Context:
        def get_remaining_time_in_millis(self) -> int:
            return 300_000

    store = CachePersistenceLayer(host="127.0.0.1", port=int(os.environ["REDIS_PORT"]), ssl=False)
    config = IdempotencyConfig(event_key_jmespath="messageId")
    config.register_lambda_context(Context())
    processor = BatchProcessor(event_type=EventType.SQS)

    @idempotent_function(data_keyword_argument="record", config=config, persistence_store=store)
    def credit(record: Any) -> None:
        connection.execute(CREDIT, [record.json_body["account"]])

    def function(event: dict[str, Any]) -> None:
        process_partial_response(event=event, record_handler=credit, processor=processor)

    return function


def ours(connection: psycopg.Connection[Any]) -> Function:
    """The same with lambda-inbox on Redis."""
    from lambda_inbox import once_on_redis
    from redis import Redis

    @once_on_redis("bench", Redis(host="127.0.0.1", port=int(os.environ["REDIS_PORT"])))
    def credit(record: dict[str, Any], _idempotency_key: str) -> None:
        connection.execute(CREDIT, [json.loads(record["body"])["account"]])

    def function(event: dict[str, Any]) -> None:
        credit(event, None)

    return function


def main() -> None:
    make = {"executemany": executemany, "powertools": powertools, "ours": ours}[sys.argv[1]]
    function = make(psycopg.connect(os.environ["DATABASE_URL"], autocommit=True))
    for line in sys.stdin:
        began = time.perf_counter()
        function(json.loads(line))
        print(time.perf_counter() - began, flush=True)


main()
