"""A user's test with lambda_inbox.testing and lambda_inbox.migrate. DATABASE_URL names an empty database."""

import json
import os

from lambda_inbox.migrate import migrate, migration_script, migration_statement
from lambda_inbox.testing import (
    Database,
    Result,
    batch_of,
    create_database,
    deliver,
    deliver_twice,
    deliver_with_failure,
    event_bridge_envelope,
    kinesis_event,
    sns_envelope,
    sqs_event,
)

ARN = "arn:aws:sqs:eu-central-1:111122223333:invoices.fifo"
TOPIC = "arn:aws:sns:eu-central-1:111122223333:orders"


def outcomes(results: list[Result]) -> list[str]:
    return [it.outcome for it in results]


def trial(event: object, context: object) -> None:
    server = os.environ["DATABASE_URL"]
    before, after = migrate()
    assert before == 0 and after >= 18

    with create_database(server) as database:
        assert os.environ["DATABASE_URL"] == database.url
        for sql in migration_script(), migration_statement():
            database.query("DROP SCHEMA lambda_inbox CASCADE")
            database.query(sql)
            assert migrate(database.url).before == after
        database.query("CREATE TABLE booking (what text)")
        deliver_all(database)
    assert os.environ["DATABASE_URL"] == server


def deliver_all(database: Database) -> None:
    import market

    failed = deliver(market.plain, batch_of(sqs_event({"id": "fails"}, id="m-1"), sqs_event("no JSON", id="m-2")), timeout=120)
    assert {it.id: it.outcome for it in failed} == {"m-1": "failed", "m-2": "poison"}
    assert all(it.is_retried and it.reason for it in failed)

    event = event_bridge_envelope({"id": "tea"}, id="e-1", source="shop", detail_type="Placed")
    body = sns_envelope(event, id="n-1", attributes={"ref": "r-1"}, topic=TOPIC)
    wrapped = sqs_event(body, attributes={"other": "o"}, group="g", deduplication_id="d-1", queue=ARN)
    assert outcomes(deliver_twice(market.by_deduplication, wrapped, timeout=120)) == ["processed", "duplicate"]
    [seen] = [json.loads(it["what"]) for it in database.query("SELECT what FROM booking")]
    assert [seen[it] for it in ("event", "sns", "ref", "group", "queue")] == [["e-1", "shop", "Placed"], ["n-1", TOPIC], "r-1", "g", ARN]

    assert outcomes(deliver_with_failure(market.stream, sqs_event({"id": "tea"}), timeout=120)) == ["failed", "processed"]
    published = [(it.destination, it.body, it.group, type(it.attributes)) for it in database.take_published()]
    assert published == [(ARN, {"id": "tea"}, "shop", dict)]
    assert database.take_published() == []

    assert outcomes(deliver(market.stream, kinesis_event("poison", partition_key="k"), timeout=120)) == ["parked"]
