"""An ORM keeps its hooks and settings on the connection that the inbox lends it."""

import io
from contextlib import redirect_stdout
from functools import cache, partial

import psycopg2.sql
import pymysql
from python.inbox_clients import Django
from python.test_python import BOOKED, Case, Effect, create_inbox
from sqlalchemy import create_engine, event, text
from sqlalchemy.orm import Session, sessionmaker

FAILS_AT_COMMIT = "CREATE TEMP TABLE twice (n int UNIQUE DEFERRABLE INITIALLY DEFERRED); INSERT INTO twice VALUES (1), (1)"


class Lending(Case):
    def engines(self, **options):
        for driver in "psycopg", "psycopg2":
            engine = create_engine(self.url(driver), **options)
            self.addCleanup(engine.dispose)
            yield engine

    def hooks_follow_the_commit(self, db, run, add_hook, nest):
        seen = []

        def hook(message):
            open_ones = "SELECT count(backend_xid) FROM pg_stat_activity WHERE datname = current_database() AND usename IS NOT NULL"
            stored = f"SELECT count(*) FROM effect WHERE id = '{message.id}'"
            seen.append((message.body, self.database.one(stored), self.database.one(open_ones)))
            if message.body == "b":
                raise OSError("the mail was not sent")

        @create_inbox("payments", db).handler
        def function(message, tx):
            with nest(tx):
                add_hook(tx, partial(hook, message))
                run(tx, f"INSERT INTO effect VALUES ('{message.id}')")
            if message.body == "refused":
                run(tx, FAILS_AT_COMMIT)

        with redirect_stdout(io.StringIO()) as log:
            results = self.deliver(function, "a", "refused", "b", "c")
        self.assertEqual([it[0] for it in results], ["processed", "failed", "processed", "processed"], results)
        self.assertEqual(seen, [(it, 1, 0) for it in "abc"])
        self.assertRegex(log.getvalue(), "a hook after the commit has failed.*the mail was not sent")

    def test_a_hook_of_sqlalchemy_runs_after_the_real_commit_and_before_the_next_claim(self):
        def add_hook(tx, hook):
            event.listen(tx, "after_commit", lambda _: hook())

        for engine in self.engines():
            self.hooks_follow_the_commit(engine, lambda tx, sql: tx.execute(text(sql)), add_hook, lambda tx: tx.begin_nested())

    def test_a_hook_of_django_runs_after_the_real_commit_and_before_the_next_claim(self):
        client = Django(self.database.url, 1)
        self.addCleanup(client.db.close)
        self.hooks_follow_the_commit(client.db, client.run, lambda tx, hook: tx.on_commit(hook), client.nest)

    def test_what_a_listener_adds_before_the_commit_belongs_to_the_message(self):
        for engine in self.engines():
            maker = sessionmaker(engine)
            event.listen(maker, "before_commit", lambda session: session.add(Effect(id=session.info["id"])))
            function = create_inbox("audited", maker).handler(lambda message, tx: tx.info.update(id=message.id))
            self.assertEqual(self.deliver(function, "", ""), [BOOKED] * 2)
        keys = "lambda_inbox.inbox JOIN effect ON id = message_id AND effect.xmin = inbox.xmin WHERE consumer = 'audited'"
        self.assertEqual(self.database.one(f"SELECT count(*) FROM {keys}"), 4)

    def seen_by_handlers(self, db, setting, **options):
        seen = []

        @create_inbox("payments", db, **options).handler
        def function(message, tx):
            seen.append(tx.scalar(text(f"SHOW {setting}")))
            tx.execute(text("SET shop.tenant = 'south'"))
            tx.add(Effect(id=message.id))

        self.assertEqual(self.deliver(function, "", ""), [BOOKED] * 2)
        return set(seen)

    def test_what_a_listener_sets_holds_for_each_message(self):
        for engine in self.engines():
            event.listen(engine, "checkout", lambda connection, *_: connection.cursor().execute("SET shop.tenant = 'north'"))
            self.assertEqual(self.seen_by_handlers(engine, "shop.tenant"), {"north"})
        for maker in map(sessionmaker, self.engines()):
            event.listen(maker, "after_begin", lambda *given: given[-1].exec_driver_sql("SET LOCAL shop.tenant = 'north'"))
            self.assertEqual(self.seen_by_handlers(maker, "shop.tenant"), {"north"})

    def test_an_engine_keeps_its_isolation_level_unless_the_inbox_has_one(self):
        for engine in self.engines(isolation_level="REPEATABLE READ"):
            self.assertEqual(self.seen_by_handlers(engine, "transaction_isolation"), {"repeatable read"})
            self.assertEqual(self.seen_by_handlers(engine, "transaction_isolation", isolation_level="serializable"), {"serializable"})

    def test_a_session_that_asks_for_a_stronger_level_is_told_the_option(self):
        def book(message, tx):
            tx.connection(execution_options={"isolation_level": "SERIALIZABLE"})
            tx.add(Effect(id=message.id))

        self.assertIn("option isolation_level", self.deliver(create_inbox("payments", self.engine()).handler(book), "")[0][1])
        self.assertEqual(self.deliver(create_inbox("payments", self.engine(), isolation_level="SERIALIZABLE").handler(book), ""), [BOOKED])

    def test_sqlalchemy_runs_the_transaction_on_pg8000_and_no_row_is_logged(self):
        engine = create_engine(self.url("pg8000"))
        self.addCleanup(engine.dispose)
        function = create_inbox("payments", engine).handler(lambda message, tx: tx.add(Effect(id=message.body or message.id)))
        _, (outcome, reason, _), last = self.deliver(function, "s3cret", "s3cret", "")
        self.assertEqual((outcome, "effect_pkey" in reason, "s3cret" in reason, last), ("failed", True, False, BOOKED), reason)

    def test_a_function_of_psycopg2_that_needs_the_real_connection_names_the_fix(self):
        @create_inbox("payments", partial(psycopg2.connect, self.database.url)).handler
        def function(message, tx):
            table = psycopg2.sql.Identifier("effect").as_string(tx.cursor() if message.body else tx)
            tx.cursor().execute(f"INSERT INTO {table} VALUES (%s)", [message.id])

        refused, fixed = self.deliver(function, False, True)
        self.assertEqual(("give it `tx.cursor()`" in refused[1], fixed), (True, BOOKED))

    def test_a_hook_may_open_a_session_on_the_same_bind(self):
        def audit(session):
            with Session(session.get_bind()) as own, own.begin():
                own.add(Effect(id=session.info["id"]))

        for maker in map(sessionmaker, self.engines()):
            event.listen(maker, "after_commit", audit)
            function = create_inbox("payments", maker).handler(lambda message, tx: tx.info.update(id=message.id))
            self.assertEqual(self.deliver(function, "", ""), [BOOKED] * 2)

    def test_a_cache_with_tx_as_its_key_gives_each_message_its_own_cursor(self):
        cursor_of = cache(lambda tx: tx.cursor())
        inbox = create_inbox("payments", self.connecting())
        function = inbox.handler(lambda message, tx: cursor_of(tx).execute("INSERT INTO effect VALUES (%s)", [message.id]))
        self.assertEqual(self.deliver(function, "", ""), [BOOKED] * 2)

    def test_a_rollback_below_an_asynchronous_session_fails_the_message(self):
        @create_inbox("payments", self.async_engine()).handler
        async def function(message, tx):
            tx.add(Effect(id=message.id))
            await tx.run_sync(lambda session: getattr(session.connection().connection, message.body).rollback())

        for outcome, reason, is_stored in self.deliver(function, "dbapi_connection", "connection"):
            self.assertEqual((outcome, "ROLLBACK" in reason, is_stored), ("failed", True, False), reason)

    def test_mysql_is_refused_at_the_start(self):
        for db in pymysql.connect, partial(pymysql.connect, database="shop"), create_engine("mysql+pymysql://"):
            self.assertRaisesRegex(Exception, "(?i)needs Postgres.*mysql", create_inbox, "payments", db)
