"""A handler's session-level advisory lock lasts until its message has committed or rolled back, and no longer."""

import psycopg
from support import PgBouncer
from support.clients import REPEATED_CLIENTS
from support.create_inbox import SideBySide, for_each, message

HELD = "SELECT count(*) FROM pg_locks JOIN pg_database ON oid = database WHERE locktype = 'advisory' AND datname = current_database()"


def call(function):
    """Prisma cannot read a result of the type void."""
    return f"SELECT CAST({function} AS text)"


def runs(*sql):
    return message("runs", sql=sql)


def shows_its_sql(function):
    return (function.language, function.client) != ("node", "own")


def is_built_in(function):
    return function.client != "own"


class EveryClient(SideBySide):
    clients = REPEATED_CLIENTS

    @for_each(only=shows_its_sql)
    def test_an_unlock_before_the_commit_fails_only_its_message(self, function):
        for form in "createInbox", "bulk":
            function.forget()
            early = [
                runs(call("pg_advisory_lock(61)"), call("pg_advisory_unlock(61)")),
                runs(call("PG_TRY_ADVISORY_LOCK_SHARED (6, 1)"), call('pg_catalog."pg_advisory_unlock_shared"(6, 1)')),
                runs(call("pg_try_advisory_lock(61)"), call("pg_advisory_unlock_all()")),
                runs("DO $$ BEGIN PERFORM pg_advisory_lock(61); PERFORM pg_advisory_unlock(61); END $$"),
            ]
            good = [message(), runs(call("pg_advisory_xact_lock(61)"))]
            self.assert_back(function, [good[0], *early, good[1]], early, form=form)
            self.assert_booked(function, *good)
            for record in early:
                self.assertIn("pg_advisory_xact_lock", function.report(record)["reason"])

    @for_each
    def test_sql_that_releases_no_lock_commits(self, function):
        records = [
            runs(call("pg_advisory_unlock_all()"), call("pg_try_advisory_xact_lock(62)")),
            runs("SELECT 'pg_advisory_unlock(62)' /* replaces pg_advisory_unlock(62) */"),
            runs("SELECT 'a quoted script; DO $$ BEGIN PERFORM pg_advisory_unlock(62); END $$'"),
        ]
        self.assert_back(function, records, [])
        self.assert_booked(function, *records)

    @for_each(only=is_built_in)
    def test_a_lock_ends_with_its_message(self, function):
        lock = call("pg_advisory_lock(63)")
        # The division fails if the previous message still holds its lock. With asyncpg, the current message's claim holds another.
        check = f"SELECT 1 / (1 - ({HELD} AND (classid, objid) = (0, 63)))"
        for ending in "SELECT 1", "SELECT 1 / 0", "INSERT INTO deferred VALUES (1), (1)":
            function.forget()
            first, second, last = runs(lock, ending), runs(check), runs(lock, ending)
            failed = [] if ending == "SELECT 1" else [first, last]
            self.assert_back(function, [first, second, last], failed, options={"isolationLevel": "read committed"})
            self.assert_booked(function, *(it for it in (first, second, last) if it not in failed))
            self.assertEqual(function.database.one(HELD), 0, ending)


class PlainDrivers(SideBySide):
    clients = (("node", "pg"), ("python", "psycopg"), ("python", "psycopg2"))

    @for_each
    def test_a_lock_is_held_until_the_commit_has_checked_its_constraints(self, function):
        function = self.start(function, self.new_database())
        function.sql(
            f"""
            CREATE TABLE seen (locks int);
            CREATE FUNCTION look() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO seen {HELD}; RETURN NULL; END $$;
            CREATE CONSTRAINT TRIGGER look AFTER INSERT ON effect INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION look()
            """
        )
        self.assert_back(function, [runs(call("pg_advisory_lock(64)"))], [])
        self.assertEqual(function.database.one("SELECT locks FROM seen"), 1)

    @for_each
    def test_a_lock_that_the_handler_has_not_taken_stays(self, function):
        database = self.new_database()
        function = self.start(function, database)
        # The inbox cannot see into the function, so this stands for a lock that other code has taken on the pool's connection.
        function.sql("CREATE FUNCTION become_leader() RETURNS void LANGUAGE sql AS 'SELECT pg_advisory_lock(65)'")
        bad = message("fails")
        self.assert_back(function, [runs("SELECT become_leader()"), bad, message()], [bad])
        self.assertEqual(database.one(HELD), 1)

    @for_each
    def test_behind_pgbouncer_the_lock_is_released_in_the_session_that_took_it(self, function):
        database = self.new_database()
        pooler = PgBouncer(database, "server_round_robin = 1")
        self.addCleanup(pooler.stop)
        function = self.start(function, database)
        # The pooler now has two sessions, which it uses in turn.
        with psycopg.connect(pooler.url) as first, psycopg.connect(pooler.url) as second:
            first.execute("SELECT 1")
            second.execute("SELECT 1")
        good, bad = runs(call("pg_advisory_lock(66)")), runs(call("pg_advisory_lock(67)"), "SELECT 1 / 0")
        for record, failed in (good, []), (bad, [bad]):
            self.assert_back(function, [record], failed, url=pooler.url)
            self.assertEqual(database.one(HELD), 0)
