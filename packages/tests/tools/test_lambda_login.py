"""The functions that `init` generates, with Lambda's variables: their start, their first login, and a pause between invocations."""

import json
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import uuid
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from urllib.parse import unquote, urlsplit

from support import MODULES, ROOT, SERVER, Database, emulator, record
from support.commands import PATHS, command
from support.ports import listen, reserve_port
from support.tls_front import REMOTE, TlsFront
from support.wire import Wire

# Each runtime reports after the start and after each event. `work` lists the slow steps since its last report.
NODE_RUNTIME = """
const [tls, work] = [require('tls'), []];
const { createSecureContext } = tls;
tls.createSecureContext = (options) => (options?.ca && work.push('certificates'), createSecureContext(options));
const load = require.extensions['.js'];
require.extensions['.js'] = (module, file) => (/client-secrets-manager|rds-signer/.test(file) && work.push('sdk'), load(module, file));
const report = (response) => console.log(JSON.stringify({ work: work.splice(0), response }));
const { handler } = require('./dist/handler.js');
setTimeout(report, 200);
require('readline').createInterface(process.stdin).on('line', (line) => {
  handler(JSON.parse(line), { getRemainingTimeInMillis: () => 60000 }).catch(String).then(report);
});"""
PYTHON_RUNTIME = """
import json, sys, types
work = []
sys.addaudithook(lambda event, arguments: event == "open" and "service-2.json" in str(arguments[0]) and work.append("sdk"))
def report(response=None):
    print(json.dumps({"work": work, "response": response}), flush=True)
    work.clear()
from src.handler import handler
report()
for line in sys.stdin:
    try:
        report(handler(json.loads(line), types.SimpleNamespace(get_remaining_time_in_millis=lambda: 60000)))
    except Exception as error:
        report(str(error))"""
SUCCESS = {"batchItemFailures": []}


class Credentials(BaseHTTPRequestHandler):
    """With SnapStart, Lambda provides credentials through an endpoint instead of environment variables."""

    def do_GET(self):
        self.server.requests += 1
        credentials = {"AccessKeyId": "test", "SecretAccessKey": "test", "Token": "test", "Expiration": "2999-01-01T00:00:00Z"}
        self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + json.dumps(credentials).encode())


class GeneratedFunction:
    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory()
        cls.addClassCleanup(folder.cleanup)
        cls.project = Path(folder.name)
        command("python", "init", folder.name, "--name", "shop", "--language", cls.LANGUAGE, "--from", str(ROOT)).check_returncode()
        cls.schema = next(cls.project.rglob("schema.sql")).read_text()

    def setUp(self):
        self.database = Database()
        self.addCleanup(self.database.drop)
        self.database.connection.execute(self.schema)
        self.front = TlsFront(listen())
        self.wire = Wire(f"postgres://127.0.0.1:{self.front.port}")
        self.aws = Wire(emulator.endpoint())
        for server in self.front, self.wire, self.aws:
            self.addCleanup(server.stop)
        login = urlsplit(SERVER)
        secret = json.dumps({"username": login.username, "password": unquote(login.password or "unused"), "host": REMOTE})
        self.arn = emulator.client("secretsmanager").create_secret(Name=uuid.uuid4().hex, SecretString=secret)["ARN"]

    def start(self, **changes):
        """Returns the slow steps of the start. An empty value removes a variable."""
        variables = {
            **PATHS,
            **emulator.variables(self.aws.url.replace("@", "")),
            "PATH": os.environ["PATH"],
            "HOME": str(self.project),
            "AWS_LAMBDA_FUNCTION_NAME": "shop",
            "AWS_LAMBDA_INITIALIZATION_TYPE": "on-demand",
            "LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES": "on",
            "LAMBDA_INBOX_DB_HOST": REMOTE,
            "LAMBDA_INBOX_DB_PORT": str(urlsplit(self.wire.url).port),
            "LAMBDA_INBOX_DB_NAME": self.database.name,
            "LAMBDA_INBOX_DB_SECRET_ARN": self.arn,
            "LAMBDA_INBOX_DB_CA": self.front.authority,
            **changes,
        }
        variables = {name: value for name, value in variables.items() if value}
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        self.process = subprocess.Popen(self.PROGRAM, cwd=self.project, env=variables, text=True, **pipes)
        self.addCleanup(self.process.communicate)
        self.addCleanup(self.process.kill)
        work = set(self.read_report()["work"])
        self.assertEqual((self.log, self.wire.links, self.aws.links), ("", [], []))
        return work

    def read_report(self):
        self.log = ""
        while not (line := self.process.stdout.readline()).startswith('{"work"'):
            self.assertTrue(line, self.log)
            self.log += line
        return json.loads(line)

    def invoke(self):
        body = json.dumps({"id": uuid.uuid4().hex, "account": "a", "amount": 1})
        print(json.dumps({"Records": [record(body)]}), file=self.process.stdin, flush=True)
        self.process.send_signal(signal.SIGCONT)
        return self.read_report()

    def assert_processes(self):
        self.assertEqual(self.invoke(), {"work": [], "response": SUCCESS}, self.log)

    def test_a_login_with_a_secret_is_prepared_at_the_start(self):
        self.assertEqual(self.start(), self.SLOW_STEPS)
        self.assert_processes()

    def test_it_is_prepared_if_only_the_secret_has_the_host(self):
        self.assertEqual(self.start(LAMBDA_INBOX_DB_HOST=""), self.SLOW_STEPS)
        self.assert_processes()

    def test_an_iam_login_is_prepared_at_the_start(self):
        self.front.passwords = []
        self.assertEqual(self.start(LAMBDA_INBOX_DB_SECRET_ARN="", LAMBDA_INBOX_DB_AUTH="iam", LAMBDA_INBOX_DB_USER="app"), self.SLOW_STEPS)
        self.assertEqual(self.invoke()["work"], [])
        self.assertIn("X-Amz-Signature=", self.front.passwords[0])

    def test_nothing_is_prepared_outside_lambda(self):
        self.assertEqual(self.start(AWS_LAMBDA_INITIALIZATION_TYPE=""), set())
        self.assertEqual(set(self.invoke()["work"]), self.SLOW_STEPS)

    def test_no_credentials_are_read_before_a_snapshot(self):
        server = HTTPServer(("127.0.0.1", 0), Credentials)
        server.requests = 0
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        work = self.start(
            AWS_LAMBDA_INITIALIZATION_TYPE="snap-start",
            AWS_CONTAINER_CREDENTIALS_FULL_URI=f"http://127.0.0.1:{server.server_port}/",
            AWS_ACCESS_KEY_ID="",
            AWS_SECRET_ACCESS_KEY="",
        )
        self.assertEqual((work, server.requests), (self.SLOW_STEPS, 0))
        self.assert_processes()
        self.assertGreater(server.requests, 0)

    def test_an_unknown_certificate_fails_the_first_login(self):
        stranger = TlsFront(listen())
        self.addCleanup(stranger.stop)
        self.start(LAMBDA_INBOX_DB_CA=stranger.authority)
        self.assertIn("certificate", self.invoke()["response"] + self.log)

    def test_an_unreachable_secrets_manager_fails_the_first_login(self):
        with reserve_port() as closed:
            self.start(AWS_ENDPOINT_URL=f"http://127.0.0.1:{closed.getsockname()[1]}")
            self.assertIn("needs a VPC endpoint", self.invoke()["response"] + self.log)

    def test_a_failed_preparation_is_reported_by_the_first_login(self):
        variables, error = self.BROKEN_SDK
        self.start(**variables)
        self.assertIn(error, self.invoke()["response"] + self.log)


class Node(GeneratedFunction, unittest.TestCase):
    LANGUAGE = "typescript"
    PROGRAM = ("node", "-e", NODE_RUNTIME)
    SLOW_STEPS = frozenset({"sdk", "certificates"})
    BROKEN_SDK = ({"NODE_PATH": ""}, "requires the AWS SDK")

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        variables = os.environ | PATHS | {"PATH": f"{MODULES}/.bin:{os.environ['PATH']}"}
        subprocess.run(["npm", "run", "build"], cwd=cls.project, env=variables, capture_output=True, check=True)

    def test_only_on_lambda_each_kind_of_login_overrides_the_idle_timeout(self):
        program = "new (require('pg').Pool)({ idleTimeoutMillis: 1, ...require('lambda-inbox/connect').databaseConfig() })"
        server = {"LAMBDA_INBOX_DB_HOST": "127.0.0.1", "LAMBDA_INBOX_DB_NAME": "shop"}
        secret = server | {"LAMBDA_INBOX_DB_SECRET_ARN": self.arn}
        iam = server | {"LAMBDA_INBOX_DB_AUTH": "iam", "LAMBDA_INBOX_DB_USER": "app", "LAMBDA_INBOX_DB_CA": self.front.authority}
        for login in {"DATABASE_URL": self.database.url}, secret, iam:
            for place, timeout in ({}, 1), ({"AWS_LAMBDA_INITIALIZATION_TYPE": "on-demand"}, 300_000):
                variables = PATHS | emulator.variables() | {"PATH": os.environ["PATH"]} | login | place
                printed = subprocess.check_output(["node", "-p", f"{program}.options.idleTimeoutMillis"], env=variables)
                self.assertEqual(int(printed), timeout, login | place)

    def test_the_connection_outlasts_a_pause_and_is_replaced_if_it_died(self):
        self.start()
        self.assert_processes()
        # node-postgres's default would close the connection after ten seconds.
        time.sleep(11)
        self.assert_processes()
        self.assertEqual(len(self.wire.links), 1)

        # Lambda freezes the process between invocations.
        self.process.send_signal(signal.SIGSTOP)
        self.wire.cut()
        self.assert_processes()
        [link] = self.wire.links
        link.is_silent = True
        self.assert_processes()
        self.assertEqual(self.database.one("SELECT count(*) FROM payment"), 4)


class Python(GeneratedFunction, unittest.TestCase):
    LANGUAGE = "python"
    PROGRAM = (sys.executable, "-c", PYTHON_RUNTIME)
    SLOW_STEPS = frozenset({"sdk"})
    BROKEN_SDK = ({"AWS_ENDPOINT_URL": "no URL"}, "Invalid endpoint")

    def test_the_application_can_choose_its_aws_configuration_after_the_import(self):
        (self.project / "aws.ini").write_text("[profile billing]")
        configure = "import boto3, os, lambda_inbox.connect; os.environ.update(AWS_CONFIG_FILE='aws.ini', AWS_PROFILE='billing')"
        self.PROGRAM = (sys.executable, "-c", f"{configure}; boto3.client('sqs')" + PYTHON_RUNTIME)
        self.start()
        self.assert_processes()
