"""What release 0.1.7 added to the packages. If a test fails, fix the product: see released/README.md."""

import json
import pathlib
import subprocess
import sys
import unittest
from urllib.parse import unquote, urlsplit

HERE = pathlib.Path(__file__).resolve().parent
# The helpers of an earlier release never change either.
sys.path.append(str(HERE.parents[1] / "0.3/packages"))

from premises import TSC, VARIABLES, WithDatabase, aws, command_of, emulator, new_folder, record, run

REPOSITORY = "https://git.example/lambda-inbox.git"


class Package:
    """The tests for both packages."""

    def open_bakery(self, **variables):
        self.database.execute("CREATE TYPE flour AS ENUM ('rye'); CREATE TABLE loaf (label text, flour flour)")
        run(self.module.parent, *command_of(self.language), "migrate", DATABASE_URL=self.url)
        return self.start(self.module, AWS_LAMBDA_FUNCTION_NAME="bakery", **variables)

    def loaves(self):
        return self.column("SELECT label FROM loaf ORDER BY label")

    def assert_recovers_from_a_migration(self, function):
        bakery = self.open_bakery()
        bakery.deliver(function, record("a", "a"))
        self.database.execute("ALTER TYPE flour RENAME TO old_flour; CREATE TYPE flour AS ENUM ('rye', 'oat')")
        self.database.execute("ALTER TABLE loaf ALTER flour TYPE flour USING flour::text::flour")
        records = [record(label, label) for label in "bcd"]
        self.assertLessEqual(len(bakery.invoke(function, {"Records": records})["batchItemFailures"]), 1, bakery.log)
        bakery.deliver(function, *records)
        self.assertEqual(self.loaves(), ["a", "b", "c", "d"])

    def test_a_prepared_statement_fails_at_most_one_delivery_after_a_migration(self):
        self.assert_recovers_from_a_migration("prepared")

    def test_a_function_on_lambda_reads_its_secret_at_the_first_login_and_not_at_its_start(self):
        secrets = aws("secretsmanager")
        arn = secrets.create_secret(Name=self.name, SecretString="{}")["ARN"]
        variables = {"DATABASE_URL": "", "LAMBDA_INBOX_DB_SECRET_ARN": arn, "LAMBDA_INBOX_DB_TLS": "disable"}
        bakery = self.open_bakery(AWS_LAMBDA_INITIALIZATION_TYPE="snap-start", AWS_ENDPOINT_URL=emulator(), **variables)
        self.assertEqual(bakery.invoke("ping", {}), "started")

        url = urlsplit(self.url)
        login = {"username": unquote(url.username), "password": unquote(url.password or "unused")}
        address = {"host": url.hostname, "port": url.port or 5432, "dbname": self.name}
        secrets.put_secret_value(SecretId=arn, SecretString=json.dumps(login | address))
        bakery.deliver("handler", record("rye", "rye"))
        self.assertEqual(self.loaves(), ["rye"])


class Node(Package, WithDatabase):
    language = "node"

    @classmethod
    def setUpClass(cls):
        folder = new_folder(HERE / "test_data/bakery.cts")
        run(folder, *TSC, "bakery.cts")
        cls.module = folder / "bakery.cjs"

    def test_postgres_js_also_recovers_from_a_migration(self):
        self.assert_recovers_from_a_migration("on_postgres_js")

    def test_migrate_refuses_an_unverified_server_if_the_url_asks_for_verification(self):
        migrate = [*command_of("node"), "migrate"]
        for parameter in "channel_binding=require", "sslaccept=strict":
            variables = VARIABLES | {"DATABASE_URL": f"{self.url}?{parameter}"}
            refused = subprocess.run(migrate, cwd=self.module.parent, env=variables, capture_output=True, check=False)
            self.assertEqual(refused.returncode, 3, refused.stderr)
        self.assertEqual(self.column("SELECT to_regclass('lambda_inbox.inbox')"), [None])
        run(self.module.parent, *migrate, DATABASE_URL=f"{self.url}?channel_binding=require&sslmode=disable")


class Python(Package, WithDatabase):
    language = "python"

    @classmethod
    def setUpClass(cls):
        cls.module = new_folder(HERE / "test_data/bakery.py") / "bakery.py"


class Init(unittest.TestCase):
    def init(self, program, *options):
        folder = new_folder()
        run(folder, *command_of(program), "init", "project", "--from", REPOSITORY, *options)
        return folder / "project"

    def test_a_sam_project_has_a_stack_test_and_a_workflow(self):
        for program, language, test, command in (
            ("node", "typescript", "tests/stack.test.ts", "npm run test:stack"),
            ("python", "python", "tests/stack.py", "sh localstack.sh pytest tests/stack.py"),
            ("node", "rust", "tests/stack.rs", "cargo test-stack"),
        ):
            with self.subTest(language):
                project = self.init(program, "--name", "bakery", "--language", language)
                self.assertTrue((project / test).is_file())
                self.assertIn("#subdirectory=localstack/tool", (project / "localstack.sh").read_text())
                self.assertIn(command, (project / ".github/workflows/lambda-inbox.yml").read_text())

    def test_a_rust_project_with_cdk_or_dynamodb_can_be_named_operate(self):
        for program, option in ("node", "--tool=cdk"), ("python", "--store=dynamodb"):
            self.assertTrue((self.init(program, "--name", "operate", "--language", "rust", option) / "Cargo.toml").is_file())
