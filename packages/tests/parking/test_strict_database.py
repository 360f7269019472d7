"""The packages' own writes on a database whose default isolation level is SERIALIZABLE, behind PgBouncer."""

from concurrent.futures import ThreadPoolExecutor
from functools import partial

import psycopg
from support import PgBouncer
from support.clients import REPEATED_CLIENTS
from support.create_inbox import SideBySide, for_each
from support.events import PLAIN, WithJournal, kinesis
from support.waiting import wait_until

WAITING = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
STATUS = "SELECT concat(status, ' ', failures) FROM lambda_inbox.inbox_parked"
LEVEL = "current_setting('transaction_isolation')"
STRICT = "default_transaction_isolation = serializable"
FAILING = kinesis(("a1", "a", '{"does": "fails"}'))
PARKS_AT_ONCE = {"LAMBDA_INBOX_PARK_AFTER_S": "0", "LAMBDA_INBOX_OVERTAKE": "on"}


def strict_pooler(test, database):
    database.connection.execute(f"ALTER DATABASE {database.name} SET {STRICT}")
    pooler = PgBouncer(database)
    test.addCleanup(pooler.stop)
    return pooler


def assert_parked_despite_a_rival(test, database, deliver):
    """`deliver` fails one record. Its second failure is recorded while another session changes the record's row."""
    deliver()
    with ThreadPoolExecutor() as threads, psycopg.connect(database.url) as rival:
        rival.isolation_level = psycopg.IsolationLevel.READ_COMMITTED
        rival.execute("UPDATE lambda_inbox.inbox_parked SET reason = 'changed'")
        delivery = threads.submit(deliver)
        wait_until(lambda: database.one(WAITING) or delivery.done())
    delivery.result()
    test.assertEqual(database.one(STATUS), "failing 2")
    test.assertEqual(deliver(), {"batchItemFailures": []})
    test.assertEqual(database.one(STATUS), "parked 3")


class ExactlyOnce(WithJournal):
    def test_a_record_is_parked_although_the_users_query_function_runs_at_the_default_level(self):
        pooler = strict_pooler(self, self.database)
        event = kinesis(("a1", "a", ""))
        for package in PLAIN:
            with self.subTest(package):
                self.setUp()
                self.refuse("a1")
                consumer = self.start(*package, patience="0", url=pooler.url)
                assert_parked_despite_a_rival(self, self.database, partial(consumer.invoke, event))


class CreateInbox(SideBySide):
    clients = REPEATED_CLIENTS

    @for_each
    def test_a_record_is_parked_with_each_client(self, like):
        database = self.new_database()
        database.connection.execute(f"ALTER DATABASE {database.name} SET {STRICT}")
        function = self.start(like, database, **PARKS_AT_ONCE)
        assert_parked_despite_a_rival(self, database, partial(function.invoke, FAILING))

    @for_each(only=lambda function: function.client in ("pg", "psycopg"))
    def test_behind_a_pooler_the_handler_is_serializable_and_the_packages_own_writes_are_not(self, like):
        database = self.new_database()
        for table in "inbox_parked", "inbox_failure", "inbox_reader":
            database.connection.execute(f"ALTER TABLE lambda_inbox.{table} ADD CHECK ({LEVEL} = 'read committed')")
        database.connection.execute(f"ALTER TABLE effect ADD CHECK ({LEVEL} = 'serializable')")
        pooler = strict_pooler(self, database)
        function = self.start(like, database, **PARKS_AT_ONCE, LAMBDA_INBOX_FAILURE_LOG="on", AWS_LAMBDA_FUNCTION_NAME="ship")
        assert_parked_despite_a_rival(self, database, partial(function.invoke, FAILING, url=pooler.url))
        self.assertEqual(database.one("SELECT count(*) FROM lambda_inbox.inbox_failure WHERE error LIKE '%declined%'"), 3)
        self.assertEqual(database.one("SELECT count(*) FROM lambda_inbox.inbox_reader"), 1)
