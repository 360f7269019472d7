"""`migrate` of both packages with each driver, and its script in psql. Each way goes on from any other."""

import functools
import os
import subprocess
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

import psycopg
from postgres.test_exactly_once_clients import NODE, PYTHON
from support import ACCOUNT, LATEST_VERSION, ROOT, Consumer, Database, PgBouncer, find_program, record
from support.clients import is_repeated_with
from support.commands import DRIVERS, INBOXCTL, command
from support.manual import marked

FORMATS = ROOT / "crates/lambda-inbox/tests/formats"
WAYS = [*DRIVERS, "inboxctl"]
SHAPE = """
    SELECT array_agg(part ORDER BY part) FROM (
        SELECT pg_get_functiondef(oid) FROM pg_proc WHERE pronamespace = 'lambda_inbox'::regnamespace
        UNION ALL SELECT indexdef FROM pg_indexes WHERE schemaname = 'lambda_inbox'
        UNION ALL SELECT pg_get_triggerdef(oid) FROM pg_trigger
        UNION ALL SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE connamespace = 'lambda_inbox'::regnamespace
        UNION ALL SELECT version || description FROM lambda_inbox.migration
    ) AS parts (part)"""


def migrate(way, url, **variables):
    return command(way, "migrate", *["--yes"] * (way == "inboxctl"), DATABASE_URL=url, **variables)


class Migrate(unittest.TestCase):
    def database(self, sql=""):
        database = Database(scripts=[ACCOUNT, f"{sql}; RESET ALL"])
        self.addCleanup(database.drop)
        return database

    def says(self, ran, text, code=0):
        self.assertIn(text, ran.stdout + ran.stderr)
        self.assertEqual(ran.returncode, code, ran.stderr)

    def test_from_any_earlier_state_each_driver_makes_the_tables_that_inboxctl_makes(self):
        states = [(0, ""), *((dump.stem.split("-")[0], dump.read_text()) for dump in sorted(FORMATS.glob("*.sql")))]
        for position, (version, sql) in enumerate(states):
            shapes = set()
            first = (
                f"were up to date: version {LATEST_VERSION}."
                if int(version) == LATEST_VERSION
                else f"went from version {version} to {LATEST_VERSION}."
            )
            # All drivers send the same script, so with FEW_CLIENTS=1 they take turns.
            ways = [DRIVERS[position % len(DRIVERS)], "inboxctl"] if os.environ.get("FEW_CLIENTS") else WAYS
            for way, next_way in zip(ways, [*ways[1:], ways[0]]):
                with self.subTest(way, version=version):
                    database = self.database(sql)
                    self.says(migrate(way, database.url), first)
                    shapes.add(tuple(database.one(SHAPE)))
                    self.says(migrate(next_way, database.url), f"were up to date: version {LATEST_VERSION}.")
            self.assertEqual(len(shapes), 1)

    def test_a_table_of_keys_that_is_gone_is_not_made_anew_and_the_error_names_the_repair(self):
        for damage in "DROP TABLE lambda_inbox.inbox", "ALTER TABLE lambda_inbox.inbox RENAME TO inbox_old":
            database = Database()
            self.addCleanup(database.drop)
            database.connection.execute(damage)
            for way in WAYS:
                with self.subTest(way, damage=damage):
                    self.says(migrate(way, database.url), '"The table was dropped" in docs/runbooks/restore.md', code=3)
                    self.assertIsNone(database.one("SELECT to_regclass('lambda_inbox.inbox')"))
            self.assertRegex(command("inboxctl", "doctor", DATABASE_URL=database.url).stdout, r"error +lambda_inbox.inbox +table-differs")

    def test_all_print_the_same_script_for_any_schema(self):
        for schema in "", "A$$b$1", "lambda_inbox_2":
            printed = {command(way, "migrate", "--print", LAMBDA_INBOX_SCHEMA=schema).stdout for way in ("pg", "psycopg", "inboxctl")}
            self.assertEqual(len(printed), 1, schema)
            database = self.database()
            database.connection.execute(printed.pop())
            self.says(migrate("inboxctl", database.url, LAMBDA_INBOX_SCHEMA=schema), "up to date")

    def test_on_citus_each_way_runs_the_citus_script(self):
        schema = {"LAMBDA_INBOX_SCHEMA": "A$$b$1"}
        parts = "SELECT count(*) FROM pg_dist_partition, pg_trigger WHERE tgname = 'two_phase' AND tgenabled = 'A'"
        for way in *WAYS, "--print", "--print-statement":
            with self.subTest(way):
                database = self.database((ROOT / "tests/citus/stand_in.sql").read_text())
                if way in WAYS:
                    self.says(migrate(way, database.url, **schema), "went from version 0")
                else:
                    database.connection.execute(command("pg", "migrate", way, **schema).stdout)
                self.assertEqual(database.one(parts), 1)

    def test_psql_runs_the_script_twice(self):
        database, script = self.database(), command("pg", "migrate", "--print").stdout
        psql = find_program("psql", f"{os.environ.get('POSTGRES_BIN')}/psql")
        for before in 0, LATEST_VERSION:
            said = subprocess.check_output([psql, "-XqAt", "-v", "ON_ERROR_STOP=1", database.url], input=script, text=True)
            self.assertEqual(said.split()[-1], f"{before}|{LATEST_VERSION}")

    def test_the_manuals_command_migrates_without_a_time_limit(self):
        database = self.database((FORMATS / "5.sql").read_text())
        database.connection.execute("""
            CREATE TABLE seen (timeout text);
            CREATE FUNCTION note() RETURNS event_trigger LANGUAGE plpgsql
                AS 'BEGIN INSERT INTO public.seen VALUES (current_setting(''statement_timeout'')); END';
            CREATE EVENT TRIGGER note ON ddl_command_start EXECUTE FUNCTION note()""")
        psql = find_program("psql", f"{os.environ.get('POSTGRES_BIN')}/psql")
        path = os.pathsep.join([os.path.dirname(psql), os.path.dirname(INBOXCTL), os.environ["PATH"]])
        variables = {"DATABASE_URL": database.url, "PATH": path}
        subprocess.run(["bash", "-ec", marked("migrate-without-limit")], env=variables, check=True, capture_output=True)
        self.assertEqual(database.one("SELECT array_agg(DISTINCT timeout) FROM seen"), ["0"])
        self.says(migrate("pg", database.url), f"were up to date: version {LATEST_VERSION}.")

    def test_the_manuals_index_is_the_one_that_the_migration_creates(self):
        database = Database()
        self.addCleanup(database.drop)
        shape = database.one(SHAPE)
        database.connection.execute("DROP INDEX lambda_inbox.inbox_call_message")
        database.connection.execute(marked("index-call-messages"))
        self.assertEqual(database.one(SHAPE), shape)

    def test_of_all_at_once_one_creates_the_tables_also_behind_a_pooler(self):
        database = self.database()
        database.connection.execute(f"ALTER DATABASE {database.name} SET default_transaction_isolation = serializable")
        pooler = PgBouncer(database)
        self.addCleanup(pooler.stop)
        with ThreadPoolExecutor(len(DRIVERS)) as threads:
            runs = list(threads.map(functools.partial(migrate, url=pooler.url), DRIVERS))
        self.assertEqual([ran.stderr for ran in runs if ran.returncode], [])
        self.assertEqual(sum("went from" in ran.stdout for ran in runs), 1)

    def test_the_tables_of_a_later_release_stay_as_they_are(self):
        database = self.database()
        migrate("pg", database.url)
        database.connection.execute("INSERT INTO lambda_inbox.migration VALUES (999, 'later'); DROP TABLE lambda_inbox.outbox")
        for way in "pg", "psycopg":
            self.says(migrate(way, database.url), "up to date: version 999")
        self.assertIsNone(database.one("SELECT to_regclass('lambda_inbox.outbox')"))

    def test_the_owner_can_go_on_after_an_administrator(self):
        version_5 = (FORMATS / "5.sql").read_text().replace("CREATE SCHEMA lambda_inbox;", "")
        owned = "CREATE SCHEMA lambda_inbox AUTHORIZATION pg_monitor; GRANT ALL ON SCHEMA public TO pg_monitor;"
        owned += f"SET ROLE pg_monitor; {version_5} RESET ROLE;"
        for way in WAYS:
            with self.subTest(way):
                database = self.database(owned)
                as_owner = f"ALTER DATABASE {database.name} SET role = pg_monitor"
                self.says(migrate(way, database.url), "went from version 5")
                database.connection.execute(as_owner)
                self.says(migrate(way, database.url), "up to date")

                database.connection.execute("ALTER FUNCTION lambda_inbox.place_published OWNER TO CURRENT_USER")
                self.says(migrate(way, database.url), "ALTER FUNCTION lambda_inbox.place_published() OWNER TO pg_monitor", 3)
                database.connection.execute(f"ALTER DATABASE {database.name} RESET role")
                self.says(migrate(way, database.url), "up to date")
                database.connection.execute(as_owner)
                self.says(migrate(way, database.url), "up to date")

    def test_it_tries_again_if_a_table_is_locked(self):
        database = self.database()
        migrate("pg", database.url)
        waiting = "SELECT max(xact_start) FROM pg_stat_activity WHERE wait_event = 'relation' AND datname = current_database()"
        for way in "pg", "psycopg":
            with ThreadPoolExecutor() as threads, psycopg.connect(database.url) as other:
                other.execute("LOCK lambda_inbox.migration")
                running, attempts = threads.submit(migrate, way, database.url), set()
                while len(attempts - {None}) < 2 and not running.done():
                    attempts.add(database.one(waiting))
                    time.sleep(0.05)
            self.says(running.result(), "up to date")

    def test_mistakes_name_their_fix_and_no_password(self):
        database = self.database()
        database.connection.execute(f"ALTER DATABASE {database.name} SET role = pg_monitor")
        for way in DRIVERS:
            with self.subTest(way):
                self.says(migrate(way, database.url), "CREATE on the database", 3)
                self.says(migrate(way, database.url + "x"), "no connection to the database", 3)
        for way in "pg", "psycopg":
            self.says(migrate(way, database.url, LAMBDA_INBOX_SCHEMA='a"; --'), "is not usable", 3)
            for url in "", "secret", "postgres://me:a@secret@127.0.0.1/shop", "postgres://me:secret/a@127.0.0.1/shop":
                ran = migrate(way, url)
                self.says(ran, "like postgres://", 3)
                self.assertNotIn("secret", ran.stderr)
        for way in "node", "python":
            self.says(migrate(way, database.url), "--print | psql", 3)

    def test_without_tables_each_client_names_the_command(self):
        database = self.database()
        for language, clients, program in ("node", NODE, "npx --no-install lambda-inbox"), ("python", PYTHON, "python -m lambda_inbox"):
            for client in filter(is_repeated_with, clients):
                with self.subTest(client):
                    consumer = Consumer(language, client, database.url)
                    self.addCleanup(consumer.stop)
                    self.assertIsNone(consumer.deliver([record()]))
                    self.assertIn(f"the inbox cannot be used: run the migrations (`{program} migrate`)", consumer.logged())
