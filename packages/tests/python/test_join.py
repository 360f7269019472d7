"""With `join`, a program stores what it would store alone, or its message fails with nothing stored."""

# ruff: noqa: B023 - each handler runs within its turn of the loop

import io
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import cache, partial

import psycopg
import psycopg2.extras
from python.existing import Existing, create_inbox, deliver, put, run, save, taken
from python.inbox_clients import Django
from python.test_python import QUEUE, Effect, Permanent
from sqlalchemy import create_engine, event, func, select, text
from sqlalchemy.orm import Session, scoped_session, sessionmaker
from support import record

TENANT = "INSERT INTO effect VALUES (concat('{}', current_setting('shop.tenant', true)))"

# Each step has the number of its connection, and then a method, a row to insert, or SQL. The program catches each error.
AS_ALONE = [
    "1 SELECT 1 | 2 SET shop.mode = y | 2 +a | 2 RESET shop.mode | 2 commit | 1 +b | 1 commit",
    "1 SET shop.mode = x | 2 SET shop.mode = x | 1 +a | 1 commit | 2 +b | 2 commit",
    "1 SELECT 1 | 2 +a | 2 commit | 1 rollback",
    "1 +a | 2 +b | 2 commit | 1 +c | 1 commit",
    "1 +a | 2 SELECT 1 | 1 rollback | 2 +b | 2 commit",
    "1 +a | 2 +b | 1 commit | 2 rollback",
    "1 +a | 1 +a | 2 +b | 2 commit | 1 +c | 1 commit",
    "1 SELECT put('a') | 2 SELECT 1 | 2 commit | 1 rollback | 2 +b | 2 commit",
    "1 +a | 1 SAVEPOINT s | 2 SAVEPOINT s | 1 +b | 1 +b | 1 ROLLBACK TO s | 2 RELEASE s | 1 +c | 1 commit",
    "1 SAVEPOINT s | 1 +a | 1 SAVEPOINT t | 1 +b | 1 RELEASE t | 1 ROLLBACK TO s | 1 +c | 1 commit",
    "1 +a | 1 COMMIT | 1 +b | 1 +c | 1 ROLLBACK",
    "1 SET TRANSACTION READ ONLY | 1 SELECT 1 | 2 +a | 2 commit | 1 +b | 1 commit | 1 +c | 1 commit",
    f"1 SET LOCAL shop.tenant = x | 2 {TENANT.format('a')} | 2 commit | 1 {TENANT.format('b')} | 1 commit | 1 {TENANT.format('c')} | 1 commit",
    "1 CREATE TEMP TABLE t () ON COMMIT DROP | 1 commit | 1 CREATE TEMP TABLE t () ON COMMIT DROP | 1 +a | 1 commit",
]
REFUSED = {
    "1 SET shop.a = x | 1 SET shop.b = z | 2 SET shop.a = y | 2 SET shop.b = z | 1 +a | 1 commit": "plain SET",
    "1 SELECT 1 | 2 SET shop.tenant = x | 2 commit | 1 +a | 1 commit": "plain SET",
    "1 SET shop.tenant = x | 2 +a | 2 commit": "plain SET",
    "1 SELECT pg_advisory_lock(1) | 1 +a | 1 commit": "pg_advisory_xact_lock",
    "1 +a | 2 +b | 2 commit | 1 rollback": "overlapped",
    "1 +a | 2 SELECT put('b') | 2 commit | 1 rollback": "overlapped",
    "1 +a | 2 SELECT FROM account, effect | 1 commit": "the table effect",
    "1 SELECT FROM account FOR UPDATE | 2 SELECT FROM account FOR UPDATE SKIP LOCKED": "the table account",
    "1 +a | 1 commit | 1 SET TRANSACTION ISOLATION LEVEL SERIALIZABLE": "option isolation_level",
    "1 +a | 1 SELECT 1; COMMIT | 1 +b | 1 commit": "COMMIT in one query",
}


def play(db, program):
    with taken(db) as first, taken(db) as second:
        for step in program.split(" | "):
            connection, what = first if step[0] == "1" else second, step[2:]
            with suppress(Exception):
                getattr(connection, what)() if what in ("commit", "rollback") else run(
                    connection, put(what[1:]) if what[0] == "+" else what
                )


class Join(Existing):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.database.connection.execute("CREATE FUNCTION put(text) RETURNS void LANGUAGE sql AS 'INSERT INTO effect VALUES ($1)'")

    def as_alone(self, db, work):
        work()
        self.assertTrue(rows := self.take_rows())
        function, message = create_inbox("payments", db, join=True).handler(lambda _: (work(), 1 / divisors.pop())), record("0")
        divisors = [1, 0]
        self.assert_failed(self.send(function, message), "ZeroDivisionError")
        self.assert_stored(self.send(function, message), rows)
        self.assertEqual(self.send(function, message).outcomes, ["duplicate"])

    def test_overlapping_transactions_store_the_same_or_fail(self):
        for db in self.pools():
            for program in AS_ALONE:
                with self.subTest(program, db=db):
                    self.as_alone(db, partial(play, db, program))
            for program, why in REFUSED.items():
                with self.subTest(program, db=db):
                    self.assert_failed(self.handle(db, lambda _: play(db, program), join=True), f"^BoundaryViolation: .*{why}")

    def test_sessions_keep_their_nesting_settings_and_autocommit(self):
        def work():
            with Session(engine) as session:
                session.execute(select(func.set_config("shop.tenant", "x", True)))
                for id in "aab":
                    with suppress(Exception), session.begin_nested():
                        session.execute(text(TENANT.format(id)))
                session.commit()
            with engine.execution_options(isolation_level="AUTOCOMMIT").connect() as connection:
                for id in "ccd":
                    with suppress(Exception):
                        connection.execute(text(TENANT.format(id)))

        for engine in self.engines(pool_size=1, max_overflow=0):
            self.as_alone(engine, work)
            stronger = engine.execution_options(isolation_level="SERIALIZABLE")
            self.assert_failed(self.handle(engine, lambda _: Session(stronger).scalar(select(1)), join=True), "option isolation_level")

    def test_the_drivers_keep_their_blocks_and_helpers(self):
        def on_psycopg():
            with new.connection() as connection:
                with connection.transaction(), connection.cursor().copy("COPY effect (id) FROM STDIN") as copy:
                    copy.write_row(["a"])
                psycopg.ClientCursor(connection).execute(put("b"))
                connection.rollback()
                connection.cursor().executemany("INSERT INTO effect VALUES (%s)", [["c"], ["d"]])
                with connection.transaction():
                    connection.execute(put("e"))
                    raise psycopg.Rollback
                with connection.cursor("named") as cursor:
                    connection.execute(put(len(cursor.execute("TABLE effect").fetchall())))

        def on_psycopg2():
            with taken(old) as connection, connection, connection.cursor(cursor_factory=psycopg2.extras.RealDictCursor) as cursor:
                cursor.copy_from(io.StringIO("a\n"), "effect", columns=["id"])
                cursor.connection.rollback()
                psycopg2.extras.execute_values(cursor, "INSERT INTO effect VALUES %s", [["b"]])

        new, old = self.pools()
        self.as_alone(new, on_psycopg)
        self.as_alone(old, on_psycopg2)

    def test_django_keeps_its_autocommit_and_its_hooks_wait(self):
        write = partial(Django(self.database.url, 1).run, None)
        from django.db import connection, transaction

        def work():
            with transaction.atomic(durable=True):
                write("SET LOCAL shop.tenant = x")
                for id in "aab":
                    with suppress(Exception), transaction.atomic():
                        transaction.on_commit(lambda: hooks.append(self.database.one("SELECT count(*) FROM effect")))
                        write(TENANT.format(id))
            for id in "ccd":
                with suppress(Exception):
                    write(TENANT.format(id))
            with connection.chunked_cursor() as cursor:
                cursor.execute("TABLE effect")
                write(put(len(cursor.fetchall())))
            connection.close()

        hooks = []
        self.addCleanup(connection.close)
        self.assert_failed(self.handle(connection, lambda _: transaction.atomic().__enter__(), join=True), "within its own transaction")
        self.as_alone(connection, work)
        self.assertEqual(hooks, [2, 2, 5, 5])

    def test_a_connection_reports_its_own_status(self):
        def work():
            with taken(db) as connection:
                for _ in range(2):
                    run(connection, put(f"status {connection.info.transaction_status:d}"))
                connection.commit()

        for db in self.pools():
            self.as_alone(db, work)

    def test_outside_cannot_commit_the_changes_of_a_global_session(self):
        for engine in self.engines():
            session, inbox = Session(engine), create_inbox("payments", engine, join=True)
            function = inbox.handler(lambda _: (session.add(Effect(id="a")), inbox.outside(session.commit)))
            self.assert_failed(self.send(function, record("0")), "open a new one")

    def test_a_returned_failure_stores_nothing(self):
        db = next(self.engines())
        self.assert_failed(self.handle(db, lambda _: save(db, "a") or {"statusCode": 500}, join=True), "statusCode 500")

    def test_tx_may_commit_and_roll_back(self):
        def handler(message, tx):
            for id, end in ("a", tx.rollback), ("b", tx.commit), ("c", tx.rollback):
                run(tx, put(f"{id}{message.body}"))
                end()
            run(tx, put(f"d{message.body}"))

        for db in *self.clients(), self.connecting():
            self.assert_stored(self.handle(db, handler, record("1"), record("2"), join=True), ["b1", "b2", "d1", "d2"])

    def test_the_last_hook_of_tx_follows_the_real_commit(self):
        def handler(message, tx):
            tx.add(Effect(id="a"))
            event.listen(tx, "after_commit", lambda _: save(engine, self.database.one("SELECT count(*) FROM effect")))

        for engine in self.engines():
            self.assert_stored(self.handle(engine, handler, join=True), "1a")

    def test_a_global_session_must_commit_and_forgets_what_has_failed(self):
        session = scoped_session(sessionmaker(self.engine(), expire_on_commit=False))
        handle, kept = partial(self.handle, session, join=True), Effect(id="a")
        session.scalar(select(1))
        self.assert_failed(handle(lambda _: session.scalar(select(1))), "before the handler began")
        self.assert_failed(handle(lambda _: session.add(Effect(id="b"))), "never flushed")
        self.assert_failed(handle(lambda _: session.execute(text(put("c")))), "neither committed")
        self.assert_failed(handle(lambda _: (session.add(kept), session.commit(), 1 / 0)), "ZeroDivisionError")
        self.assert_stored(handle(lambda _: (session.get(Effect, "a") or session.add(Effect(id="a")), session.commit())), "a")

    def test_a_connection_that_is_kept_joins_the_next_message(self):
        for pool in self.pools():
            kept = cache(lambda: pool.getconn())
            seen = self.handle(pool, lambda it: (run(kept(), put(it.body)), kept().commit(), 1 / it.body), *map(record, "102"), join=True)
            self.assertEqual(seen.rows, ["1", "2"])

    def test_outside_survives_the_rollback_and_a_publication_does_not(self):
        session = scoped_session(sessionmaker(self.engine()))
        inbox = create_inbox("payments", session, join=True)

        @inbox.handler
        def function(message):
            session.add(Effect(id="a"))
            inbox.outside(lambda: (session.add(Effect(id="n")), session.commit()))
            inbox.publish(session, QUEUE, {})
            session.commit()
            return 1 / message.body

        self.assert_failed(self.send(function), "ZeroDivisionError", rows="n")
        self.assert_stored(self.send(function, record("1")), "an")
        self.assertEqual(self.database.one("SELECT count(*) FROM lambda_inbox.outbox"), 1)

    def test_the_error_that_has_caused_a_rollback_decides(self):
        def handler(message):
            with engine.begin() as connection:
                connection.execute(text(put("a")))
                save(engine, "b")
                raise Permanent("no such account")

        self.assertEqual(self.handle(engine := self.engine(), handler, join=True).outcomes, ["poison"])

    def test_threads_take_turns(self):
        def part(id):
            with taken(db) as connection:
                run(connection, put(id))
                time.sleep(0.005)
                connection.commit() if id in "ac" else connection.rollback()

        with ThreadPoolExecutor(3) as threads:
            for db in self.clients():
                self.as_alone(db, lambda: list(threads.map(part, "abcd")))

    def test_invocations_wait_for_each_other(self):
        alone = threading.Lock()

        @create_inbox("payments", self.engine(), join=True).handler
        def function(message):
            assert alone.acquire(blocking=False)
            time.sleep(0.1)
            alone.release()

        with ThreadPoolExecutor(2) as threads:
            outcomes = threads.map(lambda it: deliver(function, {"Records": [record(it)]})[0].outcome, "12")
            self.assertEqual(list(outcomes), ["processed"] * 2)

    def test_a_set_skips_its_duplicates_and_is_halved(self):
        for db in self.clients():
            function = create_inbox("payments", db, join=True).bulk_handler(lambda all: [(save(db, it.body), 1 / it.body) for it in all])
            # A set's claim begins with the lowest id.
            known = record("9")
            known["messageId"] = f"z{known['messageId']}"
            self.assert_stored(self.send(function, known), "9")
            self.assertEqual(self.send(function, record("1"), known).rows, ["1"])
            self.assertEqual(self.send(function, *map(record, "1023")).rows, list("123"))

    def test_other_setups_are_refused_at_the_start(self):
        for db in self.async_engine(), create_engine(self.url("pg8000")):
            self.assertRaisesRegex(TypeError, "join needs a synchronous client", create_inbox, "payments", db, join=True)
        self.assertRaisesRegex(TypeError, "one message runs at a time", create_inbox, "payments", self.engine(), join=True, concurrency=2)
        self.assertRaisesRegex(TypeError, "True or False", create_inbox, "payments", self.engine(), join="no")
