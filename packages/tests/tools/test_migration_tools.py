"""`migrate` as a function, and its statement inside the migration tools that people use."""

import json
import os
import subprocess
import sys
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from support import MODULES, Database
from support.commands import DRIVERS, NODE_DRIVERS, PATHS, PYTHON_DRIVERS, command, program
from tools.test_migrate import SHAPE

# The user's own migration, which follows ours. It fails, and its error has a hash of what ours has made.
SHAPE_HASH = f"SELECT 'shape ' || md5(array_to_string(({SHAPE}), ''))"
FAILING = f"SELECT CAST(({SHAPE_HASH}) AS int)"

DRIZZLE = """
const { drizzle } = require('drizzle-orm/node-postgres');
const db = drizzle(process.env.DATABASE_URL);
require('drizzle-orm/node-postgres/migrator').migrate(db, { migrationsFolder: '.' }).finally(() => db.$client.end());
"""

ALEMBIC_ENV = """
import asyncio
import sqlalchemy.ext.asyncio
from alembic import context

def run(connection):
    context.configure(connection=connection)
    with context.begin_transaction():
        context.run_migrations()

async def run_async():
    async with sqlalchemy.ext.asyncio.create_async_engine(url).connect() as connection:
        await connection.run_sync(run)

url = {url!r}
asyncio.run(run_async()) if "asyncpg" in url else run(sqlalchemy.create_engine(url).connect())
"""

ALEMBIC_REVISION = """
from alembic import op
from lambda_inbox.migrate import migration_statement

revision, down_revision = {revisions}

def upgrade():
    op.execute({sql})
"""

DJANGO_MIGRATION = """
from django.db import migrations
from lambda_inbox.migrate import migration_statement

class Migration(migrations.Migration):
    operations = [migrations.RunSQL(migration_statement()), migrations.RunSQL({mine!r})]
"""

DJANGO_SETTINGS = """
from psycopg.conninfo import conninfo_to_dict

options = conninfo_to_dict({url!r})
DATABASES = {{"default": {{"ENGINE": "django.db.backends.postgresql", "NAME": options.pop("dbname"), "OPTIONS": options}}}}
INSTALLED_APPS = ["shop"]
"""


def drizzle(url, statement, mine):
    entries = [{"idx": n, "tag": tag, "when": n + 1, "breakpoints": True} for n, tag in enumerate(["inbox", "mine"])]
    return ["node", "-e", DRIZZLE], {"inbox.sql": statement, "mine.sql": mine, "meta/_journal.json": json.dumps({"entries": entries})}


def prisma(url, statement, mine):
    """Prisma opens no transaction of its own, so a failure undoes only one statement."""
    return [f"{MODULES}/.bin/prisma", "migrate", "deploy"], {
        "prisma.config.ts": f"export default {{ schema: 'schema.prisma', datasource: {{ url: '{url}?schema=shop' }} }};",
        "schema.prisma": 'datasource db {\n  provider = "postgresql"\n}\n',
        "migrations/1_inbox/migration.sql": statement,
        "migrations/2_mine/migration.sql": mine,
    }


def alembic(driver):
    def tool(url, statement, mine):
        return [sys.executable, "-m", "alembic", "upgrade", "head"], {
            "alembic.ini": "[alembic]\nscript_location = .",
            "env.py": ALEMBIC_ENV.format(url=url.replace("postgresql", f"postgresql+{driver}", 1)),
            "versions/inbox.py": ALEMBIC_REVISION.format(revisions=("inbox", None), sql="migration_statement()"),
            "versions/mine.py": ALEMBIC_REVISION.format(revisions=("mine", "inbox"), sql=repr(mine)),
        }

    return tool


def django(url, statement, mine):
    return [sys.executable, "-m", "django", "migrate", "--settings", "settings"], {
        "settings.py": DJANGO_SETTINGS.format(url=url),
        "shop/__init__.py": "",
        "shop/migrations/__init__.py": "",
        "shop/migrations/0001_inbox.py": DJANGO_MIGRATION.format(mine=mine),
    }


TOOLS = {"Drizzle": drizzle, "Prisma": prisma, "Django": django} | {f"Alembic with {it}": alembic(it) for it in PYTHON_DRIVERS if it in DRIVERS}


class MigrationTools(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.statement = command("node", "migrate", "--print-statement").stdout

    def database(self):
        database = Database()
        self.addCleanup(database.drop)
        database.connection.execute("DROP SCHEMA lambda_inbox CASCADE")
        return database

    def test_each_tool_makes_the_tables_and_a_later_failure_rolls_them_back(self):
        expected = self.database()
        command("pg", "migrate", DATABASE_URL=expected.url)
        shape = expected.one(SHAPE_HASH)

        def check(tool):
            database = self.database()
            self.assertIn(shape, self.run_tool(tool, database, FAILING).stderr)
            self.assertEqual(database.one("SELECT to_regnamespace('lambda_inbox') IS NULL"), tool is not prisma)

        with ThreadPoolExecutor(3) as threads:
            for name, checked in [(name, threads.submit(check, tool)) for name, tool in TOOLS.items()]:
                with self.subTest(name):
                    checked.result()

    def run_tool(self, tool, database, mine):
        arguments, files = tool(database.url, self.statement, mine)
        with tempfile.TemporaryDirectory() as folder:
            for name, text in files.items():
                Path(folder, name).parent.mkdir(parents=True, exist_ok=True)
                Path(folder, name).write_text(text)
            # Otherwise Prisma asks its makers for a newer version.
            variables = os.environ | PATHS | {"DATABASE_URL": database.url, "CHECKPOINT_DISABLE": "1"}
            return subprocess.run(arguments, cwd=folder, env=variables, capture_output=True, text=True, timeout=120, check=False)

    def test_the_statement_changes_no_setting_and_has_no_placeholder(self):
        connection = self.database().connection
        connection.execute("SET timezone = 'Asia/Tokyo'")
        settings = "SELECT name, setting FROM pg_settings"
        with connection.transaction():
            connection.execute("SET LOCAL lock_timeout = 1234")
            before = connection.execute(settings).fetchall()
            # The server prepares only a single statement.
            connection.execute(self.statement, prepare=True)
            self.assertLessEqual(set(before), set(connection.execute(settings).fetchall()))
        self.assertEqual(connection.execute("SHOW lock_timeout").fetchone(), ("0",))
        self.assertNotRegex(self.statement, r"[%?]|(?<!:):\w")

    def test_both_packages_print_the_same_statement_for_any_schema(self):
        [statement] = {command(way, "migrate", "--print-statement", LAMBDA_INBOX_SCHEMA="A$statement$1").stdout for way in ("node", "python")}
        database = self.database()
        database.connection.execute(statement)
        self.assertIn("up to date", command("pg", "migrate", DATABASE_URL=database.url, LAMBDA_INBOX_SCHEMA="A$statement$1").stdout)

    def test_the_function_takes_a_url_and_closes_its_connection(self):
        # Node ends only if no connection is open. Python warns of one, and its caller may be running a loop.
        node = "require('lambda-inbox/migrate').migrate(process.argv[1]).then(({ before, after }) => console.log(before, after))"
        python = "import asyncio, sys\nfrom lambda_inbox.migrate import migrate\nasync def main(): print(*migrate(sys.argv[1]))\nasyncio.run(main())"
        database = self.database()
        for way in NODE_DRIVERS + PYTHON_DRIVERS:
            with self.subTest(way):
                arguments = ["node", "-e", node] if way in NODE_DRIVERS else [sys.executable, "-BWdefault", "-c", python]
                ran = program(way, [*arguments, database.url])
                self.assertEqual((ran.stdout, ran.stderr), (f"0 {database.one('SELECT max(version) FROM lambda_inbox.migration')}\n", ""))
                database.connection.execute("DROP SCHEMA lambda_inbox CASCADE")

    def test_a_command_of_inboxctl_is_named_as_such(self):
        for way in "node", "python":
            for name, argument in ("redrive", "--dry-run"), ("verify", "payments"):
                ran = command(way, name, argument)
                self.assertEqual(ran.returncode, 2)
                self.assertIn(f"run `inboxctl {name}`", ran.stderr)
