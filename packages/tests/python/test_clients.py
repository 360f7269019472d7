"""create_inbox keeps what pools and sessions promise, and refuses what cannot be safe."""

import asyncio

import asyncpg
import psycopg
from psycopg_pool import AsyncConnectionPool, ConnectionPool
from python.test_python import BOOKED, Case, Effect, create_inbox
from sqlalchemy.orm import Session, sessionmaker


class Clients(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.database.connection.execute("CREATE SCHEMA tenant; CREATE TABLE tenant.effect (LIKE effect)")

    def new_loop(self):
        loop = asyncio.new_event_loop()
        self.addCleanup(loop.close)
        return loop

    def in_tenant(self, function, *bodies):
        """Whether each message's effect is in the tenant's schema."""
        self.database.connection.execute("DELETE FROM tenant.effect")
        results = self.deliver(function, *bodies)
        self.assertEqual([outcome for outcome, _, _ in results], ["processed"] * len(bodies), results)
        moved = [not is_stored for _, _, is_stored in results]
        self.assertEqual(self.database.one("SELECT count(*) FROM tenant.effect"), sum(moved))
        return moved

    def test_a_session_cannot_take_a_second_connection(self):
        ours, other = self.engine(), self.engine()

        def routed_to(engine):
            return sessionmaker(ours, class_=type("Routed", (Session,), {"get_bind": lambda *_, **__: engine}))

        def book(message, tx):
            tx.add(Effect(id=message.id))

        for db in sessionmaker(ours, binds={Effect: other}), routed_to(other):
            [(outcome, reason, is_stored)] = self.deliver(create_inbox("payments", db).handler(book), "")
            self.assertEqual((outcome, is_stored, other.pool.checkedout()), ("failed", False, 0))
            self.assertIn("second connection", reason)
        for db in sessionmaker(ours, binds={Effect: ours}), routed_to(ours):
            self.assertEqual(self.deliver(create_inbox("payments", db).handler(book), ""), [BOOKED])

    def test_the_options_of_a_session_s_connection_hold_for_one_message(self):
        @create_inbox("payments", self.engine()).handler
        def plain(message, tx):
            tx.connection(execution_options=message.body and {"schema_translate_map": {None: message.body}})
            tx.add(Effect(id=message.id))

        @create_inbox("payments", self.async_engine()).handler
        async def waiting(message, tx):
            await tx.connection(execution_options=message.body and {"schema_translate_map": {None: message.body}})
            tx.add(Effect(id=message.id))

        for function in plain, waiting:
            self.assertEqual(self.in_tenant(function, "tenant", None), [True, False])

    def test_a_pool_of_asyncpg_resets_and_sets_up_its_connection_for_each_message(self):
        async def to_tenant(connection):
            await connection.execute("SET search_path = tenant")

        async def book(message, tx):
            if message.body:
                await tx.execute(f"SET search_path = {message.body}")
            await tx.execute("INSERT INTO effect VALUES ($1)", message.id)

        loop = self.new_loop()
        for options, first in ({}, "tenant"), ({"setup": to_tenant}, "public"), ({"reset": to_tenant}, "public"):
            pool = asyncpg.create_pool(self.database.url, min_size=1, max_size=1, loop=loop, **options)
            moved = self.in_tenant(create_inbox("payments", pool).handler(book), first, None)
            loop.run_until_complete(pool.close())
            self.assertEqual(moved, [not options, bool(options)], options)

    def test_a_pool_of_psycopg_runs_its_reset_for_each_message(self):
        def reset(connection):
            connection.execute("RESET ALL")
            connection.commit()

        with ConnectionPool(self.database.url, min_size=1, max_size=1, reset=reset) as pool:

            @create_inbox("payments", pool).handler
            def function(message, tx):
                if message.body:
                    tx.execute("SET search_path = tenant")
                tx.execute("INSERT INTO effect VALUES (%s)", [message.id])

            self.assertEqual(self.in_tenant(function, True, False), [True, False])

    def test_a_pool_that_the_user_has_opened_runs_on_its_loop_or_is_refused(self):
        async def book(message, tx):
            if message.body == "loses its connection":
                await tx.execute("SELECT pg_terminate_backend(pg_backend_pid())")
            await tx.execute("INSERT INTO effect VALUES (%s)", [message.id])

        loop, pool = self.new_loop(), AsyncConnectionPool(self.database.url, min_size=1, max_size=1, open=False)
        loop.run_until_complete(pool.open(wait=True))
        self.addCleanup(lambda: loop.run_until_complete(pool.close()))
        self.assertEqual(self.deliver(create_inbox("payments", pool).handler(book), "loses its connection", "")[1], BOOKED)
        with self.assertRaisesRegex(TypeError, "another event loop.*open=False"):
            self.deliver(create_inbox("payments", lambda: pool).handler(book), "")

    def test_a_function_that_gives_one_connection_to_two_messages_is_refused(self):
        made = []

        async def cached():
            if not made:
                made.append(await psycopg.AsyncConnection.connect(self.database.url))
                self.addCleanup(made[0].pgconn.finish)
            return made[0]

        @create_inbox("payments", cached, concurrency=2).handler
        async def function(message, tx):
            await tx.execute("INSERT INTO effect VALUES (%s)", [message.id])

        with self.assertRaisesRegex(TypeError, "same connection twice.*connect anew"):
            self.deliver(function, "", "")
