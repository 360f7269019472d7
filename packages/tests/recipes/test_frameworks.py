"""The recipes of examples/frameworks.md."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import uuid
from pathlib import Path
from urllib.parse import urlsplit

from recipes.case import RECIPES, Case, payments
from support import MODULES, ROOT, emulator, record
from support.commands import PATHS
from support.ports import listen
from support.tls_front import REMOTE, TlsFront

DJANGO_TEST = """
from django.db import connection
from django.test import TestCase

class Own(TestCase):
    def test_database(self):
        self.assertEqual(connection.connection.info.dbname, "test_from_environment")
"""


class Frameworks(Case):
    def setUp(self):
        super().setUp()
        self.folder = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.folder)

    def output(self, *arguments):
        variables = os.environ | PATHS | {"DATABASE_URL": self.database.url}
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        return subprocess.run(arguments, cwd=self.folder, env=variables, text=True, timeout=120, check=False, **pipes).stdout

    def role(self):
        """A role that owns nothing, and has the rights of a consumer. Its password is its name."""
        name = f"packages_{uuid.uuid4().hex}"
        self.sql(f"CREATE ROLE {name} LOGIN PASSWORD '{name}'; GRANT ALL ON account, payment TO {name}")
        self.addCleanup(self.sql, f"DROP OWNED BY {name}; DROP ROLE {name}")
        grants = (ROOT / "crates/lambda-inbox-store/roles/consumer.sql").read_text()
        self.sql(grants.replace("lambda_inbox_consumer", name))
        return name

    def deployed(self):
        """The variables of a deployment by `init`: a secret, and a remote server that takes only TLS."""
        front, role = TlsFront(listen()), self.role()
        self.addCleanup(front.stop)
        secret = emulator.client("secretsmanager").create_secret(Name=role, SecretString=json.dumps({"username": role, "password": role}))
        parts = {"HOST": REMOTE, "PORT": str(front.port), "NAME": self.database.name, "SECRET_ARN": secret["ARN"], "CA": front.authority}
        return role, emulator.variables() | {"DATABASE_URL": ""} | {f"LAMBDA_INBOX_DB_{name}": value for name, value in parts.items()}

    def survives_a_failure(self, function, path, records):
        results = self.invoke(function, path, records, fails=True)["results"]
        self.assertEqual([it["outcome"] for it in results], ["failed"] * len(records) + ["processed"] * len(records), results)
        self.succeeds(function, path, records)

    def balances(self):
        return self.database.one("SELECT array_agg(balance ORDER BY id) FROM account")

    def keeps_tenants_apart(self):
        self.sql("ALTER TABLE account ADD tenant text DEFAULT 'ann'; INSERT INTO account VALUES (2, 0, 'bob'), (3, 0, 'cy')")
        self.run_file("tenants.sql")
        role, url = self.role(), urlsplit(self.database.url)
        # A generated consumer owns its tables, and policies only apply to an owner if they are forced.
        self.sql(f"ALTER TABLE account OWNER TO {role}")
        self.addCleanup(self.sql, "ALTER TABLE account OWNER TO CURRENT_USER")
        function = self.start(DATABASE_URL=url._replace(netloc=f"{role}:{role}@{url.netloc.rpartition('@')[2]}").geturl())
        for path in "tenants.handler", "tenants.joined":
            self.sql("UPDATE account SET balance = 0")
            bonuses = [record(json.dumps({"tenant": tenant, "amount": amount})) for tenant, amount in [("ann", 1), ("bob", 10)]]
            self.survives_a_failure(function, path, bonuses)
            self.succeeds(function, "tenants.nameless", [record("{}")])
            self.assertEqual(self.balances(), [1, 10, 0], path)
        return function

    def needs_its_filter(self, recipe, name, setting, drop, *arguments):
        """With the line that has `setting`, the tool plans only the user's new column. Without it, it wants to drop what is ours."""
        self.sql("DROP TABLE payment")
        lines = (RECIPES / recipe).read_text().splitlines()
        for has_filter in True, False:
            (self.folder / name).write_text("\n".join(line for line in lines if has_filter or setting not in line))
            plan = self.output(*arguments)
            self.assertRegex(plan, "nickname" if has_filter else drop)
            self.assertEqual("lambda_inbox" in plan, not has_filter, plan)


class Node(Frameworks):
    language = "node"

    def test_the_recipes_have_the_right_types(self):
        (self.folder / "node_modules").symlink_to(MODULES)
        files = [shutil.copy(file, self.folder) for file in RECIPES.glob("node/*.ts")]
        options = "--noEmit --strict --skipLibCheck --experimentalDecorators --preserveSymlinks --module preserve --types node"
        self.assertEqual(self.output(f"{MODULES}/.bin/tsc", *options.split(), *files), "")

    def test_the_injected_repositories_of_nestjs_join(self):
        _, variables = self.deployed()
        self.survives_a_failure(self.start(**variables), "nest.handler", payments("a", "b"))
        self.assert_paid("a", "b")
        self.assertEqual(self.balances(), [2])

    def test_row_level_security_holds_with_prisma_and_its_extension_needs_join(self):
        function = self.keeps_tenants_apart()
        self.assertTrue(self.deliver(function, "tenants.unjoined", [record("{}")]))
        self.assertIn("writes outside of tx", function.logged())
        self.assertEqual(self.balances(), [1, 10, 0])

    def test_drizzle_kit_needs_its_filter(self):
        (self.folder / "node_modules").symlink_to(Path(MODULES).parents[1] / "drizzle/node_modules")
        shutil.copy(RECIPES / "drizzle/schema.ts", self.folder)
        push = ["node_modules/.bin/drizzle-kit", "push", "--explain"]
        self.needs_its_filter("drizzle/drizzle.config.ts", "drizzle.config.ts", "schemaFilter", "data loss.*schema +lambda_inbox", *push)


class Python(Frameworks):
    def test_row_level_security_holds_with_sqlalchemy(self):
        self.keeps_tenants_apart()

    def test_alembic_needs_its_filter(self):
        (self.folder / "alembic.ini").write_text("[alembic]\nscript_location = .")
        check = [sys.executable, "-m", "alembic", "check"]
        self.needs_its_filter("python/alembic_env.py", "env.py", "include_name=", r"'remove_table', Table\('inbox'", *check)

    def test_django_passes_the_tests_that_init_writes_and_its_own_runner_has_its_own_database(self):
        self.output(sys.executable, "-m", "lambda_inbox", "init", "--name", "payments", "--from", "https://127.0.0.1/inbox.git")
        shutil.copytree(RECIPES / "django_project", self.folder / "src", dirs_exist_ok=True)
        self.assertRegex(self.output(sys.executable, "-m", "pytest", "--disable-plugin-autoload"), "= 2 passed")
        (self.folder / "src/own.py").write_text(DJANGO_TEST)
        ran = self.output(sys.executable, "-m", "django", "test", "own", "--settings=settings", "--pythonpath=src", "--noinput")
        self.assertRegex(ran, r"Ran 1 test.*\s+OK")

    def test_django_verifies_the_server_and_follows_a_rotation_of_the_secret(self):
        role, variables = self.deployed()
        project = {"folders": [str(RECIPES / "django_project")]}
        first, second = ([record(json.dumps({"id": name, "account": "1", "amount": 5}))] for name in "ab")
        function, distrustful = self.start(project, **variables), self.start(project, **variables | {"LAMBDA_INBOX_DB_CA": ""})
        self.assertIn("certificate verify failed", distrustful.invoke({"path": "handler.handler", "Records": first})["error"])
        self.survives_a_failure(function, "handler.handler", first)

        clone = self.role()
        emulator.client("secretsmanager").put_secret_value(SecretId=role, SecretString=json.dumps({"username": clone, "password": clone}))
        self.sql(f"ALTER ROLE {role} NOLOGIN")
        self.sql("SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename = %s", [role])
        self.succeeds(function, "handler.handler", first + second)
        self.assert_paid("a", "b")
