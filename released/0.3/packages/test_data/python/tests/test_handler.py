from pathlib import Path

import pytest
from lambda_inbox.testing import create_database, deliver_twice, deliver_with_failure, sqs_event

from handler import handler


@pytest.fixture(scope="session")
def database():
    """A new database with the inbox's tables and yours. DATABASE_URL points to it while the tests run."""
    with create_database() as database:
        for _ in range(2):  # A deployment runs the script again, so it must work twice.
            database.query(Path("src/schema.sql").read_text())
        yield database


def payment(id):
    return sqs_event({"id": id, "account": "ann", "amount": 30})


def test_a_payment_that_arrives_twice_is_booked_once(database):
    results = deliver_twice(handler, payment("p-1"))

    assert [result.outcome for result in results] == ["processed", "duplicate"]
    assert database.query("SELECT account, amount FROM payment WHERE id = 'p-1'") == [{"account": "ann", "amount": 30}]


def test_a_payment_that_fails_before_its_commit_is_booked_once(database):
    """This test fails if the handler writes outside of its transaction."""
    results = deliver_with_failure(handler, payment("p-2"))

    assert [result.outcome for result in results] == ["failed", "processed"]
    assert len(database.query("SELECT id FROM payment WHERE id = 'p-2'")) == 1
