"""With `join`, ordinary statements and hooks are not mistaken for something else, and cost no additional round trips."""

from contextlib import suppress
from functools import partial
from unittest import mock

import psycopg2.pool
import psycopg_pool
from python.existing import Existing, create_inbox, put, run, save, taken
from python.inbox_clients import Django
from support import record
from support.wire import Wire

TABLES = """
CREATE TABLE trial (id text, effect date);
CREATE FUNCTION commit(text) RETURNS void LANGUAGE sql AS 'INSERT INTO effect VALUES ($1)'"""


class Statements(Existing):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.database.connection.execute(TABLES)

    def django(self):
        client = Django(self.database.url, 1)
        self.addCleanup(client.db.close)
        return client.db, partial(client.run, None)

    def test_a_savepoint_can_share_a_query_with_other_statements(self):
        def handler(message):
            with taken(db) as connection:
                cursor = connection.cursor()
                cursor.execute(f"{put('a;%')}; SAVEPOINT part; {put('b')} -- not the end;\n")
                cursor.execute(f"ROLLBACK TO part; {put('c')}; RELEASE part")
                connection.commit()

        for db in self.clients():
            self.assert_stored(self.handle(db, handler, join=True), ["a;%", "c"])

    def test_a_wrapper_of_django_can_put_a_local_setting_before_each_statement(self):
        connection, write = self.django()
        from django.db import IntegrityError, transaction

        def with_clerk(execute, sql, parameters, many, context):
            if sql.startswith("ROLLBACK"):
                return execute(sql, parameters, many, context)
            return execute(f"SELECT set_config('shop.clerk', %s, true); {sql}", ["O'Hara; 5%"], many, context)

        def handler(message):
            note = "INSERT INTO effect VALUES (concat('{}', current_setting('shop.clerk', true)))"
            with connection.execute_wrapper(with_clerk), transaction.atomic():
                for id in "aab":
                    with suppress(IntegrityError), transaction.atomic():
                        write(note.format(id))
            write(note.format("c"))

        self.assert_stored(self.handle(connection, handler, join=True), ["aO'Hara; 5%", "bO'Hara; 5%", "c"])

    def test_a_function_may_have_the_name_of_a_command(self):
        def handler(message, tx):
            tx.cursor().callproc("commit", ["a"])

        self.assert_stored(self.handle(self.pools()[1], handler, join=True), "a")

    def test_a_column_may_have_the_name_of_a_table_that_another_connection_has_written(self):
        def handler(message):
            with taken(engine) as writer, taken(engine) as reader:
                run(writer, put("a"))
                run(reader, query)
                writer.commit()

        engine = self.engine()
        for query in [
            "SELECT id, effect FROM trial",
            "SELECT extract(year FROM effect), effect FROM trial",
            "SELECT FROM trial WHERE now() IS DISTINCT FROM effect",
            "SELECT FROM trial AS first JOIN trial AS second USING (effect)",
            "SELECT (SELECT count(*) FROM account), effect FROM trial",
            "SELECT FROM trial JOIN account ON coalesce(NULL, effect) IS NULL",
            "SELECT id, effect FROM trial UNION SELECT id, effect FROM trial",
        ]:
            with self.subTest(query):
                self.assert_stored(self.handle(engine, handler, join=True), "a")
        for query in [
            "SELECT FROM (SELECT 1) AS one, effect",
            "SELECT FROM trial WHERE EXISTS (SELECT FROM account, public.effect)",
            "SELECT extract(year FROM (SELECT now() FROM effect))",
            "SELECT FROM trial JOIN trial AS second USING (id), effect",
            "DELETE FROM trial USING (effect CROSS JOIN account)",
        ]:
            with self.subTest(query):
                self.assert_failed(self.handle(engine, handler, join=True), "the table effect")

    def test_a_failing_hook_of_django_cancels_only_the_later_hooks_of_its_own_transaction(self):
        connection, write = self.django()
        from django.db import transaction

        def handler(message):
            for statements in [put("a"), "SELECT 1 / 0", put("b")], [put("c")], ["SELECT FROM missing"], [put("d")]:
                with transaction.atomic():
                    for sql in statements:
                        transaction.on_commit(partial(write, sql))

        logger = mock.Mock()
        seen = self.handle(connection, handler, join=True, logger=logger)
        self.assertEqual((seen.outcomes, seen.rows), (["processed"], list("acd")))
        self.assertEqual([call.args[0] for call in logger.error.call_args_list], ["a hook after the commit has failed"] * 2)

    def test_round_trips_without_deferred_constraints(self):
        """Each count is for a batch of three messages on a connection that the inbox has not used before."""

        def only_tx(message, tx):
            run(tx, put(message.id))

        def two_transactions(message):
            save(pool, f"{message.id} a")
            save(pool, f"{message.id} b")

        def with_settings(message):
            with taken(pool) as connection:
                for sql in "SET shop.mode = quick", "SET LOCAL shop.tenant = x", put(message.id):
                    run(connection, sql)
                connection.commit()

        def a_set(messages):
            for message in messages:
                save(pool, message.id)

        counts = {}
        for driver in "psycopg", "psycopg2":
            for handler in only_tx, two_transactions, with_settings, a_set:
                wire = Wire(self.database.url)
                self.addCleanup(wire.stop)
                if driver == "psycopg":
                    pool = psycopg_pool.ConnectionPool(wire.url, min_size=1, max_size=1, open=True)
                    self.addCleanup(pool.close)
                    pool.wait()
                else:
                    pool = psycopg2.pool.SimpleConnectionPool(1, 1, wire.url)
                    self.addCleanup(pool.closeall)
                inbox = create_inbox("payments", pool, join=True)
                function = (inbox.bulk_handler if handler is a_set else inbox.handler)(handler)
                wire.trips.clear()
                self.assertEqual(self.send(function, *map(record, "123")).outcomes, ["processed"] * 3)
                first_claim = next(position for position, trip in enumerate(wire.trips) if b".claim_" in trip)
                counts.setdefault(handler.__name__, []).append(len(wire.trips) - first_claim)
                self.assertEqual(sum(b"tgdeferrable" in trip for trip in wire.trips), 1)
        self.assertEqual(counts, {"only_tx": [8, 9], "two_transactions": [14, 15], "with_settings": [20, 21], "a_set": [9, 10]})
