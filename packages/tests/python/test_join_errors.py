"""With `join`, the application can catch the errors that it would also get without `join`, and no others."""

import json
import threading
from contextlib import ExitStack, suppress
from functools import partial
from unittest import mock

import psycopg
import psycopg2
import psycopg2.pool
import psycopg_pool
from python.existing import Existing, create_inbox, put, run, save, taken
from python.inbox_clients import Django
from sqlalchemy import create_engine, exc, text
from sqlalchemy.orm import Session
from support import ROOT, record
from support.waiting import wait_until

CASES = json.loads((ROOT / "tests/conformance/handlers/joined_errors.json").read_text())
LOCK_TIMEOUTS = json.loads((ROOT / "tests/conformance/handlers/joined_lock_timeouts.json").read_text())

TABLES = """
CREATE TABLE shelf (id text PRIMARY KEY);
CREATE TABLE blocked (id int);
CREATE SCHEMA "Back Room";
CREATE TABLE "Back Room".box (shelf text CONSTRAINT "on a shelf" REFERENCES shelf DEFERRABLE INITIALLY DEFERRED);
CREATE TABLE slot (position int UNIQUE DEFERRABLE)"""

VIOLATIONS = psycopg.IntegrityError, psycopg2.IntegrityError, exc.IntegrityError


def box(shelf):
    return f"""INSERT INTO "Back Room".box VALUES ('{shelf}')"""


def shelf(id):
    return f"INSERT INTO shelf VALUES ('{id}')"


def transaction(db, *statements):
    with taken(db) as connection:
        for sql in statements:
            run(connection, sql)
        connection.commit()


class Errors(Existing):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.database.connection.execute(TABLES)

    def tearDown(self):
        self.database.connection.execute('TRUNCATE shelf, "Back Room".box, slot')

    def test_each_listed_error_has_its_outcome_even_if_it_is_caught(self):
        def handler(message):
            runs.append(message.id)
            save(db, "a")
            with suppress(Exception):
                if len(runs) == 1:
                    transaction(db, f"DO $$ BEGIN RAISE SQLSTATE '{case['sqlstate']}'; END $$")

        expected = {"retry": (["processed"], ["a"], 2), "fail": (["failed"], [], 1), "catchable": (["processed"], ["a"], 1)}
        for db in self.pools():
            for case in CASES:
                with self.subTest(case["about"], db=db):
                    runs = []
                    seen = self.handle(db, handler, join=True)
                    self.assertEqual((seen.outcomes, seen.rows, len(runs)), expected[case["outcome"]], seen.reason)

    def block(self):
        """Locks the table `blocked`. Returns a URL with a short timeout that `join` cannot see, which stands for the inbox's 5 seconds."""
        other = psycopg.connect(self.database.url)
        self.addCleanup(other.close)
        other.execute("LOCK blocked")
        return psycopg.conninfo.make_conninfo(self.database.url, options="-c lock_timeout=30ms")

    def test_a_caught_lock_timeout_fails_the_message_unless_the_code_has_set_it(self):
        def handler(message):
            save(db, "a")
            with ExitStack() as held:
                for statements in case["connections"]:
                    connection = held.enter_context(taken(db))
                    connection.autocommit = True
                    for sql in statements:
                        with suppress(Exception):
                            run(connection, sql)
                    if not case.get("overlap"):
                        held.close()

        url = self.block()
        new, old = psycopg_pool.ConnectionPool(url, min_size=1, open=True), psycopg2.pool.SimpleConnectionPool(1, 1, url)
        self.addCleanup(new.close)
        self.addCleanup(old.closeall)
        for db in new, old:
            for case in LOCK_TIMEOUTS:
                with self.subTest(case["about"], db=db):
                    seen = self.handle(db, handler, join=True)
                    if case["outcome"] == "fail":
                        self.assert_failed(seen, "lock timeout; with join, .* NOWAIT")
                    else:
                        self.assert_stored(seen, "a")

    def test_a_lock_timeout_while_a_named_cursor_fetches_cannot_be_caught(self):
        def handler(message):
            save(db, "a")
            with suppress(Exception), taken(db) as connection:
                run(connection, f"SET LOCAL {setting} = '20ms'")
                cursor = connection.cursor(name="shelves")
                cursor.execute("SELECT * FROM shelf FOR UPDATE")
                read(cursor)

        self.database.connection.execute(shelf("x"))
        with psycopg.connect(self.database.url) as other:
            other.execute("SELECT * FROM shelf FOR UPDATE")
            for db in self.engines(connect_args={"options": "-c lock_timeout=30ms"}):
                for read in list, lambda cursor: cursor.fetchall():
                    setting = "shop.patience"
                    self.assert_failed(self.handle(db, handler, join=True), "lock timeout; with join")
                    setting = "lock_timeout"
                    self.assert_stored(self.handle(db, handler, join=True), "a")

    def test_the_orms_cannot_catch_a_lock_timeout_either(self):
        def with_django(message):
            write(put("a"))
            with suppress(Exception), atomic():
                write(f"SELECT set_config('{setting}', '20ms', true)")
                write("INSERT INTO blocked VALUES (1)")

        def with_sqlalchemy(message):
            save(engine, "a")
            with suppress(exc.OperationalError), Session(engine) as session, session.begin():
                session.execute(text("SELECT set_config(:name, '20ms', true)"), {"name": setting})
                session.execute(text("INSERT INTO blocked VALUES (1)"))

        engine = create_engine("postgresql+psycopg2://", creator=partial(psycopg2.connect, self.block()))
        self.addCleanup(engine.dispose)
        write = partial(Django(self.database.url, 1).run, None)
        from django.db import connection
        from django.db.transaction import atomic

        self.addCleanup(connection.close)
        write("SET lock_timeout = '30ms'")
        for db, handler in (connection, with_django), (engine, with_sqlalchemy):
            setting = "shop.patience"
            self.assert_failed(self.handle(db, handler, join=True), "lock timeout; with join")
            setting = "lock_timeout"
            self.assert_stored(self.handle(db, handler, join=True), "a")

        def add_points(message):
            with engine.connect() as connection:
                connection.execute(text("INSERT INTO blocked VALUES (1)"))

        create_inbox("payments", engine, join=True, logger=(logger := mock.Mock())).handler(add_points)({"Records": [record("0")]})
        self.assertRegex(str(logger.warning.call_args), "lock timeout.*in add_points")

    def test_a_caught_deadlock_runs_the_message_again(self):
        def lock_in_the_other_order():
            with psycopg.connect(self.database.url) as other:
                # The handler's session must be the one that detects the deadlock.
                other.execute("SET deadlock_timeout = '1h'; SELECT pg_advisory_xact_lock(2); SELECT pg_advisory_xact_lock(1)")

        def handler(message):
            transaction(engine, "SELECT pg_advisory_xact_lock(1)", put("a"))
            if not rival.ident:
                rival.start()
                waiting = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'advisory'"
                wait_until(lambda: self.database.one(waiting))
            with suppress(Exception):
                transaction(engine, "SET LOCAL deadlock_timeout = '10ms'", "SELECT pg_advisory_xact_lock(2)", put("b"))

        engine = self.engine()
        rival = threading.Thread(target=lock_in_the_other_order, daemon=True)
        self.assert_stored(self.handle(engine, handler, seconds=60, join=True), "ab")
        rival.join()

    def test_a_commit_checks_the_deferred_constraints_and_they_stay_deferred(self):
        def handler(message):
            for id, statements in (
                ("a", [box("x")]),
                ("b", [box("y"), shelf("y")]),
                ("c", [box("z"), shelf("z")]),
                ("d", ["DELETE FROM shelf"]),
            ):
                with suppress(*VIOLATIONS):
                    transaction(db, put(id), "SAVEPOINT part", *statements)

        for db in self.clients():
            with self.subTest(db=db):
                self.assert_stored(self.handle(db, handler, join=True), "bc")
                self.tearDown()

    def test_the_trigger_of_a_stack_test_waits_for_the_real_commit(self):
        def handler(message):
            for id in "ab":
                transaction(db, put(id))
                committed.append(id)

        self.database.connection.execute(
            "CREATE FUNCTION fail_commit_1() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'on purpose'; END$$; "
            "CREATE CONSTRAINT TRIGGER fail_commit_1 AFTER INSERT ON lambda_inbox.inbox INITIALLY DEFERRED "
            "FOR EACH ROW EXECUTE FUNCTION fail_commit_1()"
        )
        self.addCleanup(self.database.connection.execute, "DROP FUNCTION fail_commit_1 CASCADE")
        committed = []
        seen = self.handle(db := self.engine(), handler, join=True)
        self.assertEqual((seen.outcomes, seen.rows, committed), (["failed"], [], ["a", "b"]))

    def test_set_constraints_ends_with_its_transaction(self):
        def handler(message):
            twice = "INSERT INTO slot VALUES (1), (1)"
            with suppress(*VIOLATIONS):
                transaction(db, put("a"), "SET CONSTRAINTS slot_position_key DEFERRED", twice)
            transaction(db, put("b"), "SET CONSTRAINTS slot_position_key DEFERRED", twice, "DELETE FROM slot")
            with suppress(*VIOLATIONS):
                transaction(db, put("c"), twice, "DELETE FROM slot")

        self.assert_stored(self.handle(db := self.engine(), handler, join=True), "b")

    def test_a_set_of_messages_checks_them_too_and_can_still_publish(self):
        def handler(messages):
            for message in messages:
                with suppress(exc.IntegrityError), Session(engine) as session, session.begin():
                    session.execute(text(f"{put(message.body)}; {box(message.body)}"))
                    inbox.publish(session, "arn:aws:sqs:eu-west-1:123456789012:boxes", {})

        self.database.connection.execute(shelf(2))
        for engine in self.engines():
            inbox = create_inbox("payments", engine, join=True)
            self.assert_stored(self.send(inbox.bulk_handler(handler), *map(record, "123")), "2")
            self.assertEqual(self.database.connection.execute("DELETE FROM lambda_inbox.outbox").rowcount, 1)

    def test_django_catches_the_violation_around_atomic(self):
        write = partial(Django(self.database.url, 1).run, None)
        from django.db import IntegrityError, connection
        from django.db.transaction import atomic, on_commit

        def handler(message):
            write(shelf("b"))
            for id in "abc":
                with suppress(IntegrityError), atomic():
                    write(box(id))
                    on_commit(partial(write, put(id)))

        self.addCleanup(connection.close)
        self.assert_stored(self.handle(connection, handler, join=True), "b")

    def test_the_rows_of_tx_may_be_incomplete_until_the_handler_returns(self):
        def handler(message, tx):
            run(tx, box("x"))
            with taken(db) as connection:
                for sql in "BEGIN", put("a"), "COMMIT":
                    run(connection, sql)
            run(tx, shelf("x"))

        autocommit = psycopg_pool.ConnectionPool(self.database.url, min_size=1, kwargs={"autocommit": True}, open=True)
        self.addCleanup(autocommit.close)
        for db in *self.clients(), autocommit:
            self.assert_stored(self.handle(db, handler, join=True), "a")
            self.tearDown()

    def test_a_transaction_is_not_blamed_for_an_earlier_statement_in_autocommit_mode(self):
        def handler(message):
            with engine.execution_options(isolation_level="AUTOCOMMIT").connect() as connection:
                connection.execute(text(box("x")))
            with suppress(*VIOLATIONS):
                save(engine, "a")
            transaction(engine, shelf(id))

        for engine in self.engines():
            id = "y"
            self.assert_failed(self.handle(engine, handler, join=True), "ForeignKeyViolation")
            id = "x"
            self.assert_stored(self.handle(engine, handler, join=True), "a")
            self.tearDown()
