"""lambda-inbox/connect and lambda_inbox.connect: by a URL, a secret or an IAM token, and with TLS."""

import json
import os
import subprocess
import sys
import unittest
import uuid
from pathlib import Path
from urllib.parse import parse_qs, quote, urlsplit

import psycopg
from support import MODULES, ROOT, SERVER, TESTS, emulator
from support.endpoint import Endpoint
from support.ports import listen
from support.tls_front import REMOTE, TlsFront

ENVIRONMENT = {"PATH": os.environ["PATH"], "NODE_PATH": MODULES, "PYTHONPATH": str(ROOT / "packages/python"), "PYTHONDONTWRITEBYTECODE": "1"}
PORT = urlsplit(SERVER).port or 5432

# RDS puts such characters into the passwords that it makes.
PASSWORD = "hunter2 #?/%41:[+&=é"


def named(variables):
    return {name if name == "DATABASE_URL" else f"LAMBDA_INBOX_{name}": str(value) for name, value in variables.items()}


class Connecting:
    """All tests of a language share one role with its database, and one process that connects."""

    @classmethod
    def setUpClass(cls):
        cls.name = f"packages_{uuid.uuid4().hex}"
        cls.who = f"{cls.name} in {cls.name}"
        cls.server = psycopg.connect(SERVER, autocommit=True)
        cls.addClassCleanup(cls.server.close)
        cls.server.execute(f"CREATE ROLE {cls.name} LOGIN PASSWORD '{PASSWORD}'")
        cls.addClassCleanup(cls.server.execute, f"DROP ROLE {cls.name}")
        cls.server.execute(f"CREATE DATABASE {cls.name} OWNER {cls.name}")
        cls.addClassCleanup(cls.server.execute, f"DROP DATABASE {cls.name} WITH (FORCE)")
        cls.front = TlsFront(listen())
        cls.addClassCleanup(cls.front.stop)
        cls.environment = ENVIRONMENT | emulator.variables()
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        cls.process = subprocess.Popen(cls.PROGRAM, cwd=TESTS, env=cls.environment, text=True, **pipes)
        cls.addClassCleanup(cls.process.communicate)
        cls.addClassCleanup(cls.process.kill)

    def send(self, variables):
        """Returns who has logged in, or the error. What the process has printed meanwhile is in `self.log`."""
        print(json.dumps(variables), file=self.process.stdin, flush=True)
        self.log = ""
        while not (line := self.process.stdout.readline()).startswith('{"result"'):
            self.assertTrue(line, self.log)
            self.log += line
        self.assertNotIn("hunter2", self.log + line)
        return json.loads(line)["result"]

    def log_in(self, **variables):
        return self.send(named(variables))

    def url(self, host="127.0.0.1", port=PORT):
        return f"postgres://{self.name}:{quote(PASSWORD, '')}@{host}:{port}/{self.name}"

    def secret(self, text=None, **fields):
        text = text or json.dumps({"username": self.name, "password": PASSWORD, **fields})
        return emulator.client("secretsmanager").create_secret(Name=uuid.uuid4().hex, SecretString=text)["ARN"]

    def test_a_server_on_this_machine_needs_no_tls(self):
        self.assertEqual(self.log_in(DATABASE_URL=self.url()), self.who)

    def test_a_remote_server_without_tls_is_used_only_if_that_is_asked_for(self):
        self.assertRegex(self.log_in(DATABASE_URL=self.url(REMOTE)), "does not support SSL")
        self.assertEqual(self.log_in(DATABASE_URL=self.url(REMOTE), DB_TLS="disable"), self.who)
        self.assertIn("the database connection is not verified", self.log)

    def test_a_private_authority_is_trusted_only_if_it_is_named(self):
        url, authority = self.url(REMOTE, self.front.port), self.front.authority
        self.assertRegex(self.log_in(DATABASE_URL=url), "^error: .*certificate")
        self.assertRegex(self.log_in(DATABASE_URL=url, DB_TLS="verify-ca"), "^error: .*certificate")
        self.assertEqual(self.log_in(DATABASE_URL=url, DB_CA=authority), self.who)
        self.assertEqual(self.log_in(DATABASE_URL=f"{url}?sslmode=verify-full&sslrootcert={authority}"), self.who)
        self.assertEqual(self.log_in(DATABASE_URL=f"{url}?sslmode=require"), self.who)

    def test_a_certificate_for_another_name_is_enough_only_for_verify_ca(self):
        variables = {"DATABASE_URL": self.url("localhost", self.front.port), "DB_CA": self.front.authority}
        self.assertIn("does not match", self.log_in(**variables, DB_TLS="verify-full"))
        self.assertEqual(self.log_in(**variables, DB_TLS="verify-ca"), self.who)

    def test_a_secret_may_name_the_whole_database_and_its_server_is_verified(self):
        arn = self.secret(host=REMOTE, port=str(self.front.port), dbname=self.name)
        self.assertRegex(self.log_in(DB_SECRET_ARN=arn), "^error: .*certificate")
        self.assertEqual(self.log_in(DB_SECRET_ARN=arn, DB_CA=self.front.authority), self.who)

    def test_variables_win_over_the_secret(self):
        arn = self.secret(host=REMOTE, port=self.front.port, dbname="postgres")
        self.assertEqual(self.log_in(DB_SECRET_ARN=arn, DB_HOST="127.0.0.1", DB_PORT=PORT, DB_NAME=self.name), self.who)

    def test_a_running_function_follows_a_rotation_to_another_user(self):
        arn, clone = self.secret(), f"{self.name}_clone"
        self.assertEqual(self.log_in(DB_SECRET_ARN=arn, DB_HOST="127.0.0.1", DB_PORT=PORT, DB_NAME=self.name), self.who)
        self.server.execute(f"CREATE ROLE {clone} LOGIN PASSWORD 'rotated'; ALTER ROLE {self.name} NOLOGIN")
        self.addCleanup(self.server.execute, f"DROP ROLE {clone}; ALTER ROLE {self.name} LOGIN")
        emulator.client("secretsmanager").put_secret_value(SecretId=arn, SecretString=json.dumps({"username": clone, "password": "rotated"}))
        self.assertEqual(self.send(None), f"{clone} in {self.name}")
        who = self.log_in(DB_SECRET_ARN=arn, DB_HOST="127.0.0.1", DB_PORT=PORT, DB_NAME=self.name, DB_USER=self.name)
        self.assertEqual(who, f"{clone} in {self.name}")

    def test_it_logs_in_while_the_secret_is_behind_the_database(self):
        endpoint = Endpoint(self)
        place = {"host": "127.0.0.1", "port": endpoint.port, "dbname": self.name}
        arn = self.secret(**place)
        endpoint.refusals = ["28P01"]
        self.assertIn("password authentication failed", self.log_in(DB_SECRET_ARN=arn))
        endpoint.refusals = ["28P01"]
        self.assertEqual(self.send(named({"DB_SECRET_ARN": arn}) | {"AWS_LAMBDA_FUNCTION_NAME": "payments"}), self.who)

        arn = self.secret(**place, password="outdated")
        pending = json.dumps({"username": self.name, "password": PASSWORD, **place})
        emulator.client("secretsmanager").put_secret_value(SecretId=arn, SecretString=pending, VersionStages=["AWSPENDING"])
        endpoint.refusals = ["28P01"]
        self.assertEqual(self.log_in(DB_SECRET_ARN=arn), self.who)

    def test_a_token_is_signed_for_the_user_and_goes_only_to_a_verified_server(self):
        self.front.passwords = []
        self.addCleanup(setattr, self.front, "passwords", None)
        variables = {"DB_AUTH": "iam", "DB_HOST": "127.0.0.1", "DB_PORT": self.front.port, "DB_NAME": "shop", "DB_USER": "app"}
        self.assertRegex(self.log_in(**variables), "^error: .*certificate")
        self.assertEqual(self.front.passwords, [])
        for region, more in (emulator.REGION, {}), ("us-west-2", {"DB_REGION": "us-west-2"}):
            self.assertIn("PAM authentication failed", self.log_in(**variables, **more, DB_CA=self.front.authority))
            address, _, query = self.front.passwords.pop().partition("/?")
            fields = {name: value for name, [value] in parse_qs(query).items()}
            self.assertEqual((address, fields["Action"], fields["DBUser"]), (f"127.0.0.1:{self.front.port}", "connect", "app"))
            self.assertRegex(fields["X-Amz-Credential"], f"^test/[0-9]+/{region}/rds-db/")
            self.assertNotIn(fields["X-Amz-Signature"], self.log)

    def test_the_variables_of_a_deployment_cause_no_warning(self):
        place = {"DB_SECRET_ARN": self.secret(), "DB_HOST": "127.0.0.1", "DB_PORT": PORT, "DB_NAME": self.name, "DB_USER": self.name}
        self.assertEqual(self.log_in(**place, DB_POOLED="session", CONNECTIONS=2, SCHEMA="lambda_inbox", DB_HOTS="misspelt"), self.who)
        self.assertIn("unless your own code reads them: LAMBDA_INBOX_DB_HOTS.", self.log)

    def test_wrong_settings_name_the_fix(self):
        url, arn = self.url(), self.secret()
        token = {"DB_AUTH": "iam", "DB_HOST": "127.0.0.1", "DB_PORT": self.front.port, "DB_NAME": "shop", "DB_USER": "app"}
        secret = {"DB_SECRET_ARN": arn, "DB_HOST": "127.0.0.1", "DB_PORT": PORT, "DB_NAME": self.name}
        for expected, variables in [
            ("DATABASE_URL is not set; it looks like", {}),
            ("write # / ? @ and % of the password as", {"DATABASE_URL": f"postgres://app:1/hunter2@127.0.0.1:{PORT}/shop"}),
            ("DATABASE_URL and LAMBDA_INBOX_DB_NAME are both set", {"DATABASE_URL": url, "DB_NAME": "shop"}),
            ("LAMBDA_INBOX_DB_TLS is set, and DATABASE_URL has sslmode", {"DATABASE_URL": f"{url}?sslmode=disable", "DB_TLS": "require"}),
            ('LAMBDA_INBOX_DB_TLS (or sslmode) is "on", expected verify-full', {"DATABASE_URL": url, "DB_TLS": "on"}),
            ("(LAMBDA_INBOX_DB_CA or sslrootcert) cannot be read", {"DATABASE_URL": url, "DB_CA": TESTS / "missing.pem"}),
            ("there is no certificate in", {"DATABASE_URL": url, "DB_CA": TESTS / "README.md"}),
            ("a database is named, but not how to log in", token | {"DB_AUTH": ""}),
            ('LAMBDA_INBOX_DB_AUTH is "yes", expected iam', token | {"DB_AUTH": "yes"}),
            ("LAMBDA_INBOX_DB_AUTH and LAMBDA_INBOX_DB_SECRET_ARN are both set", token | secret),
            ("LAMBDA_INBOX_DB_USER is not set; a token is made for one user", token | {"DB_USER": ""}),
            ("LAMBDA_INBOX_DB_TLS lets the IAM token travel unencrypted", token | {"DB_TLS": "prefer"}),
            ("LAMBDA_INBOX_DB_PORT must be a whole number", token | {"DB_PORT": "65536"}),
            ("LAMBDA_INBOX_DB_SECRET_ARN is not the ARN of a secret", secret | {"DB_SECRET_ARN": '{"password": "hunter2"}'}),
            ("grant the function's role secretsmanager:GetSecretValue", secret | {"DB_SECRET_ARN": f"{arn.rpartition(':')[0]}:missing"}),
            ("is no JSON object with a password", secret | {"DB_SECRET_ARN": self.secret("hunter2")}),
            (f"neither LAMBDA_INBOX_DB_NAME nor the secret {arn} contains it", secret | {"DB_NAME": ""}),
            (f'LAMBDA_INBOX_DB_USER is "app", but the secret {arn} is for "{self.name}"', secret | {"DB_USER": "app"}),
        ]:
            with self.subTest(expected):
                self.assertIn(expected, self.log_in(**variables))


class Node(Connecting, unittest.TestCase):
    PROGRAM = ("node", "node/logins.js")

    def test_a_consumer_says_how_to_trust_an_unknown_authority(self):
        program = """
            const pool = new (require('pg').Pool)(require('../node/connect').databaseConfig());
            const handler = require('../node').createInbox('payments', pool).handler(async () => {});
            const Records = [{ messageId: 'm-1', body: '{}', attributes: {}, eventSource: 'aws:sqs' }];
            handler({ Records }, { getRemainingTimeInMillis: () => 30000 });"""
        environment = self.environment | {"DATABASE_URL": self.url(REMOTE, self.front.port)}
        ran = subprocess.run(["node", "-e", program], cwd=TESTS, env=environment, capture_output=True, text=True, timeout=60, check=False)
        self.assertIn("name its PEM file in LAMBDA_INBOX_DB_CA", ran.stdout + ran.stderr)

    def test_a_parameter_of_the_driver_cannot_overrule_the_variable_for_tls(self):
        error = self.log_in(DATABASE_URL=f"postgres://app@127.0.0.1:{PORT}/shop?ssl=0", DB_TLS="verify-full")
        self.assertIn("LAMBDA_INBOX_DB_TLS is set, and DATABASE_URL has ssl;", error)


class Python(Connecting, unittest.TestCase):
    PROGRAM = (sys.executable, "python/logins.py")

    def run_python(self, program, **variables):
        environment = self.environment | named(variables)
        return subprocess.run([sys.executable, "-c", program], env=environment, capture_output=True, text=True, timeout=60, check=False)

    def test_the_handlers_log_in_with_the_other_drivers_too(self):
        arn = self.secret(host=REMOTE, port=self.front.port, dbname=self.name)
        for hidden in ["psycopg"], ["psycopg", "psycopg2"]:
            program = f"""
import sys
sys.modules.update(dict.fromkeys({hidden}))
from lambda_inbox.functions import migrate_handler, prune_handler
migrate_handler(sql="SELECT 1; SELECT '100%'")({{}}, None)
print(prune_handler(consumers=["payments"], retention="28d", source_retention="18d")({{}}, None)["finished"])"""
            ran = self.run_python(program, DB_SECRET_ARN=arn, DB_CA=self.front.authority)
            self.assertEqual(ran.stdout.splitlines()[-1:], ["True"], ran.stderr)

    def test_rds_is_verified_with_its_own_authorities_and_its_proxy_with_the_public_ones(self):
        # This only builds the URLs, and connects to nothing.
        program = """
from lambda_inbox._core.connection.variables import with_tls
for name in "shop.cluster-c0", "shop.proxy-c0":
    print(with_tls(f"postgres://app@{name}.eu-central-1.rds.amazonaws.com/shop").partition("?")[2])"""
        of_rds, of_proxy = (Path(*parse_qs(line)["sslrootcert"]).read_bytes() for line in self.run_python(program).stdout.splitlines())
        original = (ROOT / "crates/lambda-inbox-connect/certs/rds-ca-bundle.pem").read_bytes()
        self.assertTrue(of_rds == original, "run `make generate`")
        self.assertTrue(of_proxy != original and b"BEGIN CERTIFICATE" in of_proxy)

    def test_a_ca_file_replaces_the_rds_authorities(self):
        # This connects to nothing. The file of authorities is deleted when the program ends.
        program = """
from lambda_inbox.connect import connection_parameters
print(open(connection_parameters()["sslrootcert"]).read())"""
        url = "postgres://app@shop.cluster-c0.eu-central-1.rds.amazonaws.com/shop"
        trusted = self.run_python(program, DATABASE_URL=url, DB_CA=self.front.authority).stdout
        self.assertTrue(Path(self.front.authority).read_text() in trusted)
        self.assertFalse("Amazon RDS" in trusted)


class PythonAsync(Connecting, unittest.TestCase):
    PROGRAM = (sys.executable, "python/logins.py", "async")
    run_python = Python.run_python

    def test_an_inbox_books_a_batch_once_with_a_secret(self):
        program = """
from lambda_inbox import create_inbox
from lambda_inbox.connect import connect, connect_async
from lambda_inbox.functions import migrate_handler
from lambda_inbox.testing import batch_of, deliver_twice, sqs_event
from sqlalchemy import text
from sqlalchemy.ext.asyncio import create_async_engine

migrate_handler(sql="CREATE TABLE booking ()")({}, None)
engine = create_async_engine("postgresql+psycopg://", async_creator=connect_async)
for name, db, statement in ("plain", connect_async, str), ("orm", engine, text):
    async def book(message, tx):
        await tx.execute(statement("INSERT INTO booking DEFAULT VALUES"))
    deliver_twice(create_inbox(name, db, concurrency=3).handler(book), batch_of(*(sqs_event({}) for _ in range(5))))
print(connect().execute("TABLE booking").rowcount)"""
        ran = self.run_python(program, DB_SECRET_ARN=self.secret(host="127.0.0.1", port=PORT, dbname=self.name))
        self.assertEqual(ran.stdout.splitlines()[-1:], ["10"], ran.stdout + ran.stderr)
