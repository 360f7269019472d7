"""Tests the handler of docs/guide/scaling.md#bulk-handlers. test_bulk.py runs it."""

from lambda_inbox.testing import batch_of, create_database, deliver_with_failure, sqs_event
from sales import handler


def test_a_free_sale_fails_alone():
    with create_database() as database:
        database.query("CREATE TABLE sale (item bigint)")
        batch = batch_of(*(sqs_event({"item": 7, "quantity": quantity}) for quantity in (1, 0, 2)))
        results = deliver_with_failure(handler, batch)
        assert [it.outcome for it in results] == ["failed", "poison", "failed", "processed", "poison", "processed"]
        assert len(database.query("SELECT item FROM sale")) == 2
