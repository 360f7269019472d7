"""Code that connected for each message gets a session that is as clean as a new one. A pool's sessions stay as they are."""

# ruff: noqa: B023 - each handler runs within its turn of the loop

from functools import partial

import asyncpg
import psycopg
import psycopg2
import psycopg2.pool
from psycopg.adapt import Dumper
from psycopg.sql import SQL
from psycopg_pool import AsyncConnectionPool, ConnectionPool
from python.existing import Existing, put, run
from python.inbox_clients import Django
from sqlalchemy import create_engine, text
from support import record

from lambda_inbox import create_inbox  # isort: skip

SESSION = "INSERT INTO effect VALUES (pg_backend_pid() || ' ' || gen_random_uuid())"
REGION = "INSERT INTO effect VALUES ('in ' || coalesce(current_setting('shop.region', true), 'none'))"

LASTING = [
    "SET shop.region = 'west'",
    "/* tenant */ set session search_path to public",
    "RESET ALL",
    "SELECT set_config('shop.region', 'west', false), set_config('shop.till', '4', true)",
    "SELECT 1; CREATE TEMPORARY TABLE basket (item text)",
    "CREATE TEMP TABLE basket (item text) ON COMMIT DELETE ROWS",
    "CREATE TABLE pg_temp.basket (item text)",
    "SELECT 1 AS item INTO TEMP basket",
    "DO $$ BEGIN SET shop.region = 'west'; END $$",
    "PREPARE price AS SELECT 1",
    "DECLARE items CURSOR WITH HOLD FOR SELECT 1",
    "LISTEN prices",
]
PASSING = [
    "SET  LOCAL shop.region = 'west'",
    "SET CONSTRAINTS ALL DEFERRED",
    "SELECT set_config('shop.region', CAST(lower('West') AS text), TRUE)",
    "CREATE TEMP TABLE basket (item text) ON COMMIT DROP",
    "UPDATE effect\nSET id = id WHERE id = 'CREATE TEMP TABLE x; SET y';",
    "SELECT pg_advisory_lock(71)",
]


class NewSessions(Existing):
    def connectors(self):
        return self.connecting(), partial(psycopg2.connect, self.database.url)

    def sessions_of_two(self, db, handler, **options):
        seen = self.handle(db, handler, record("1"), record("2"), **options)
        self.assertEqual(seen.outcomes, ["processed"] * 2, seen.reason)
        return len({row.split()[0] for row in seen.rows})

    def test_only_a_changed_session_is_replaced(self):
        for connect in self.connectors():
            for sql in *LASTING, *PASSING:
                with self.subTest(sql, connect=connect):
                    sessions = self.sessions_of_two(connect, lambda _, tx: run(tx, SESSION) or run(tx, sql))
                    self.assertEqual(sessions, 2 if sql in LASTING else 1)

    def test_a_changed_session_is_replaced_with_asyncio(self):
        async def handler(message, tx):
            await tx.execute(SESSION)
            await tx.execute(sql)

        for connect in asyncpg.connect, psycopg.AsyncConnection.connect:
            for sql, sessions in (LASTING[0], 2), (PASSING[0], 1):
                self.assertEqual(self.sessions_of_two(partial(connect, self.database.url), handler), sessions)

    def test_each_message_starts_with_the_settings_of_the_connect_function(self):
        def connect_in_region():
            run(connection := connect(), "SET shop.region = 'east'")
            return connection

        def handler(message, tx):
            run(tx, REGION.replace("'in '", f"'{message.body} in '"))
            run(tx, "SET shop.region = 'west'" if message.body == 1 else "RESET ALL")

        for connect in self.connectors():
            for joins in False, True:
                seen = self.handle(connect_in_region, handler, *map(record, "123"), join=joins)
                self.assert_stored(seen, ["1 in east", "2 in east", "3 in east"])

    def test_a_failed_message_leaves_no_prepared_statement(self):
        def handler(message, tx):
            run(tx, "PREPARE price AS SELECT 1")
            run(tx, put(1 // message.body))

        for connect in self.connectors():
            self.assertEqual(self.handle(connect, handler, record("0"), record("1")).outcomes, ["failed", "processed"])

    def test_composed_sql_is_read_with_the_adapters_of_its_cursor(self):
        class Region:
            pass

        class RegionDumper(Dumper):
            def dump(self, region):
                return b"west"

        def handler(message, tx):
            cursor = psycopg.ClientCursor(tx)
            cursor.adapters.register_dumper(Region, RegionDumper)
            cursor.execute(SQL("SET shop.region = {}").format(Region()))
            cursor.execute(SESSION)

        self.assertEqual(self.sessions_of_two(self.connecting(), handler), 2)

    def test_a_pool_keeps_its_session(self):
        def handler(message, tx):
            run(tx, SESSION)
            run(tx, LASTING[0])

        for db in self.clients():
            self.assertEqual(self.sessions_of_two(db, handler), 1)

    def test_a_function_that_borrows_from_psycopgs_pool_is_refused_and_the_pool_keeps_its_connection(self):
        with ConnectionPool(self.database.url, min_size=1, max_size=1, timeout=5) as pool:
            function = create_inbox("payments", pool.getconn).handler(lambda _, tx: run(tx, SESSION))
            for _ in range(2):
                self.assertRaisesRegex(TypeError, "call create_inbox with the pool itself", self.send, function)
            self.assertEqual(self.take_rows(), [])
            self.assertEqual(self.sessions_of_two(pool, lambda _, tx: run(tx, SESSION)), 1)

    def test_a_function_that_borrows_from_psycopgs_asynchronous_pool_is_refused(self):
        pool = AsyncConnectionPool(self.database.url, min_size=1, max_size=1, timeout=5, open=False)

        async def borrow():
            await pool.open()
            return await pool.getconn()

        async def handler(message, tx):
            await tx.execute(SESSION)

        async def close(message, tx):
            await pool.close()

        # The pool belongs to the inbox's event loop, so a handler closes it.
        self.addCleanup(self.handle, partial(psycopg.AsyncConnection.connect, self.database.url), close)
        function = create_inbox("payments", borrow).handler(handler)
        for _ in range(2):
            self.assertRaisesRegex(TypeError, "call create_inbox with the pool itself", self.send, function)
        self.assertEqual(self.take_rows(), [])

    def test_a_function_that_exhausts_psycopg2s_pool_is_told_to_pass_the_pool(self):
        pool = psycopg2.pool.SimpleConnectionPool(1, 1, self.database.url)
        self.addCleanup(pool.closeall)
        with self.assertRaisesRegex(TypeError, "call create_inbox with the pool itself"):
            self.handle(pool.getconn, lambda _, tx: run(tx, LASTING[0]), record("1"), record("2"))

    def test_a_lock_closes_the_connection_if_sqlalchemy_runs_the_transaction_itself(self):
        def handler(message, tx):
            tx.execute(text(SESSION))
            tx.execute(text(f"SELECT {lock}(72)"))

        engine = create_engine(self.url("pg8000"))
        self.addCleanup(engine.dispose)
        for lock, sessions in ("pg_advisory_lock", 2), ("pg_advisory_xact_lock", 1):
            self.assertEqual(self.sessions_of_two(engine, handler), sessions)

    def test_django_gets_a_new_session_if_the_handler_asks_for_one_and_has_changed_it(self):
        def handler(message, tx):
            if closes:
                close_old_connections()
            run(tx, SESSION)
            run(tx, sql)

        db = Django(self.database.url, 1).db
        self.addCleanup(db.close)
        from django.db import close_old_connections

        for joins in False, True:
            for closes, sql, sessions in (True, LASTING[0], 2), (True, PASSING[0], 1), (False, LASTING[0], 1):
                self.assertEqual(self.sessions_of_two(db, handler, join=joins), sessions, (joins, closes, sql))
