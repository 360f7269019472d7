"""The test that docs/adopting/python.md shows. test_examples.py runs it."""

import pytest
from app import handler
from lambda_inbox.testing import create_database, deliver, deliver_with_failure, sqs_event


@pytest.fixture(scope="session")
def database():
    with create_database() as database:  # Points DATABASE_URL to a new database.
        database.query("CREATE TABLE account AS SELECT 7 AS id, 100 AS balance")
        yield database


def test_a_payment_that_is_retried_and_resent_is_charged_once(database):
    payment = {"id": "p-1", "account": 7, "amount": 10}

    results = deliver_with_failure(handler, sqs_event(payment)) + deliver(handler, sqs_event(payment))

    assert [result.outcome for result in results] == ["failed", "processed", "duplicate"]
    assert database.query("SELECT balance FROM account") == [{"balance": 90}]


def test_a_payment_fails_without_its_account(database):
    (result,) = deliver(handler, sqs_event({"id": "p-2", "account": 8, "amount": 10}))

    assert result.outcome == "failed"
    assert "no such account" in result.reason
