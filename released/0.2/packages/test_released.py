"""What release 0.2 has added to the packages. If a test fails, mend the product: see released/README.md."""

import base64
import json
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import unittest
import uuid
from urllib.parse import urlsplit

import psycopg
import redis

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[2]
SERVER = os.environ["DATABASE_URL"]
MODULES = pathlib.Path(os.environ["LAMBDA_INBOX_NODE_MODULES"])
INBOXCTL = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug/inboxctl"
SOURCES = json.loads((HERE.parent / "sources.json").read_text(encoding="utf-8"))
# Of the consumer mail and the MessageId m-1. Rust has the same.
IDEMPOTENCY_KEY = "fe4320e0-83d4-55d9-87d3-9c5b84689c9b"


def on_server(sql):
    with psycopg.connect(SERVER, autocommit=True) as server:
        server.execute(sql)


def kafka(*records):
    """Each record is an offset, a time and a body, and has a group of its own."""

    def encoded(text):
        return text and base64.b64encode(text.encode()).decode()

    topic = {"topic": "orders", "partition": 0, "timestampType": "CREATE_TIME", "headers": []}
    entries = [topic | {"offset": n, "timestamp": at, "key": encoded(f"k-{n}"), "value": encoded(body)} for n, at, body in records]
    return {"eventSource": "SelfManagedKafka", "records": {"orders-0": entries}}


def sqs(name, body):
    record = {"messageId": name, "body": body, "messageAttributes": {"ref": {"dataType": "String", "stringValue": "r-1"}}}
    return {"Records": [record]}


class Package:
    """The tests for both packages. A subclass sets `command`, and puts its program into `folder`."""

    @classmethod
    def setUpClass(cls):
        cls.folder = pathlib.Path(tempfile.mkdtemp())
        cls.addClassCleanup(shutil.rmtree, cls.folder)
        (cls.folder / "node_modules").symlink_to(MODULES)

    def setUp(self):
        name = f"released_{uuid.uuid4().hex}"
        on_server(f"CREATE DATABASE {name}")
        self.addCleanup(on_server, f"DROP DATABASE {name} WITH (FORCE)")
        self.url = urlsplit(SERVER)._replace(path=f"/{name}", query="").geturl()
        self.database = psycopg.connect(self.url, autocommit=True)
        self.addCleanup(self.database.close)
        self.database.execute("CREATE TABLE booking (seen jsonb)")
        self.now = round(1000 * time.time())

    def call(self, *arguments, code=0, folder=None, **variables):
        kept = {name: os.environ[name] for name in ("PATH", "POSTGRES_BIN") if name in os.environ}
        variables = kept | {"PYTHONPATH": str(ROOT / "packages/python"), "DATABASE_URL": self.url} | variables
        command = [*self.command, *arguments]
        ended = subprocess.run(command, cwd=folder or self.folder, env=variables, capture_output=True, text=True, check=False)
        if code is not None:
            self.assertEqual(ended.returncode, code, ended.stdout + ended.stderr)
        return ended

    def invoke(self, event, function="handler", **more):
        (self.folder / "input.json").write_text(json.dumps(event))
        return self.call("invoke", "input.json", "--handler", f"till.{function}", **more)

    def column(self, sql, *values):
        return [row[0] for row in self.database.execute(sql, values)]

    def parked(self, *arguments):
        printed = subprocess.check_output([INBOXCTL, "parked", *arguments, "--json"], env={"DATABASE_URL": self.url})
        return [(it["message_id"], it["status"]) for it in json.loads(printed)["records"]]

    def bodies(self):
        return sorted(self.column("SELECT seen ->> 'body' FROM booking"))

    def test_each_source_keeps_its_key_and_is_booked_once(self):
        self.call("migrate")
        for case in SOURCES:
            self.invoke(case["event"])
            self.assertEqual(self.column("SELECT lambda_inbox.has_committed('shop', %s, %s)", case["id"], case["source"]), [True])
            [seen] = self.column("SELECT seen FROM booking WHERE seen ->> 'id' = %s", case["id"])
            self.assertEqual((seen["system"], seen["group"], seen["ref"]), (case["source"].split(":")[0], case["group"], case["ref"]))
            if seen["system"] == "dynamodb":
                self.assertEqual(json.loads(seen["body"]), case["event"]["Records"][0])
            else:
                self.assertEqual((seen["body"], seen["bytes"]), ("thé", "thé".encode().hex()))
        self.invoke(SOURCES[0]["event"])
        self.assertEqual(len(self.bodies()), 5)

        # Kafka's record and RabbitMQ's have the same header.
        for case in SOURCES[2:4]:
            self.invoke(case["event"], ATTRIBUTE="ref")
        self.assertEqual(len(self.bodies()), 6)
        self.assertEqual(self.column("SELECT lambda_inbox.has_committed('shop', 'r-41', 'ref')"), [True])

    def test_a_hopeless_record_is_parked_and_runs_after_a_retry(self):
        self.call("migrate")
        event = kafka((1, self.now, "tea"), (2, self.now, None), (3, self.now, "poison"))
        log = self.invoke(event, AWS_LAMBDA_FUNCTION_NAME="till").stdout.splitlines()
        metric = "lambda_inbox.inbox.parked"
        self.assertEqual(sum(json.loads(line)[metric] for line in log if f'"{metric}"' in line), 1, log)
        self.assertEqual(self.bodies(), ["null", "tea"])
        self.assertEqual(self.parked("list"), [(f"0:3:{self.now}", "parked")])

        self.parked("retry", "--consumer", "shop", "--all")
        self.invoke({"lambdaInbox": "parked"}, IS_MENDED="yes")
        self.assertEqual(self.bodies(), ["null", "poison", "tea"])
        self.assertEqual(self.parked("list"), [])

    def test_a_record_that_goes_on_failing_fails_its_batch_until_it_is_parked(self):
        self.call("migrate")
        codes = []
        while 0 not in codes and len(codes) < 30:
            event = kafka((len(codes), self.now, "tea"), (99, self.now, "fails"))
            codes.append(self.invoke(event, code=None, LAMBDA_INBOX_PARK_AFTER_S="0").returncode)
        self.assertEqual((codes[0], codes[-1]), (1, 0))
        self.assertEqual(self.parked("list"), [(f"0:99:{self.now}", "parked")])
        self.assertEqual(self.bodies(), ["tea"] * len(codes))

    def test_a_mail_is_sent_once_on_redis(self):
        url, server = self.start_redis()
        server.set("lambda-inbox|mail|sqs|from-a-package", "done:", ex=600)
        server.set("lambda-inbox|mail|sqs|from-rust", "done:01a9f74d1ec36ebdeb2da3f6e5868090cd2a2d20b3dcca7b62f60304b1d3d9ef42", ex=600)
        server.set("lambda-inbox|mail|sqs|running", "claim:5b0c1f6e", ex=600)
        event = {"Records": [sqs(name, "tea")["Records"][0] for name in ("m-1", "from-a-package", "from-rust")]}
        for event, code in ((event, 0), (event, 0), (sqs("running", "tea"), 1), (sqs("m-2", "fails"), 1)):
            self.invoke(event, "mail", code=code, LAMBDA_INBOX_REDIS_URL=url, LAMBDA_INBOX_RETENTION="5d")
        self.assertEqual((self.folder / "sent").read_text().split(), [IDEMPOTENCY_KEY])

        self.invoke(sqs("m-3", "tea"), "mail", LAMBDA_INBOX_REDIS_URL=url, ATTRIBUTE="ref", RETENTION="2d 1h")
        for key, days in (("lambda-inbox|mail|sqs|m-1", 5), ("lambda-inbox|mail|ref|r-1", 2)):
            self.assertEqual((server.get(key)[:5], server.ttl(key) // 86_400), (b"done:", days))

    def start_redis(self):
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = str(free.getsockname()[1])
        program = os.environ.get("REDIS_SERVER") or shutil.which("redis-server") or "valkey-server"
        command = [program, "--bind", "127.0.0.1", "--port", port, "--save", ""]
        process = subprocess.Popen(command, cwd=self.folder, stdout=subprocess.PIPE, text=True)
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        self.assertTrue(any("Ready to accept connections" in line for line in process.stdout))
        url = f"redis://127.0.0.1:{port}"
        server = redis.Redis.from_url(url)
        self.addCleanup(server.close)
        return url, server

    def test_the_printed_script_makes_the_tables_and_exit_codes_keep_their_meaning(self):
        self.database.execute(self.call("migrate", "--print", LAMBDA_INBOX_SCHEMA="branch").stdout)
        self.assertGreaterEqual(self.column("SELECT max(version) FROM branch.migration")[0], 10)
        self.call("--help")
        self.call("no-such-command", code=2)
        self.call("invoke", "no-such-file.json", code=3)

    def test_the_quickstart_books_once(self):
        folder = self.folder / "quickstart"
        folder.mkdir()
        self.addCleanup(self.call, "sandbox", "--stop", folder=folder)
        url = self.call("sandbox", folder=folder).stdout.strip()
        for arguments in (["migrate"], ["invoke", "event.json"], ["invoke", "event.json"]):
            self.call(*arguments, folder=folder, DATABASE_URL=url)
        with psycopg.connect(url) as sandbox:
            self.assertEqual(sandbox.execute("SELECT count(*) FROM lambda_inbox.inbox").fetchone(), (1,))


class Node(Package, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        package = MODULES / "lambda-inbox"
        program = json.loads((package / "package.json").read_text())["bin"]
        cls.command = ["node", package / (program if isinstance(program, str) else program["lambda-inbox"])]
        shutil.copy(HERE / "till.cts", cls.folder)
        options = ["--strict", "--skipLibCheck", "--module", "nodenext", "--target", "es2022", "--types", "node"]
        subprocess.run([MODULES / ".bin/tsc", *options, "till.cts"], cwd=cls.folder, check=True)


class Python(Package, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.command = [sys.executable, "-B", "-m", "lambda_inbox"]
        shutil.copy(HERE / "till.py", cls.folder)

    def test_mypy_accepts_the_program(self):
        command = [sys.executable, "-m", "mypy", "--strict", "--cache-dir", os.devnull, "--follow-imports=silent", "till.py"]
        subprocess.run(command, cwd=self.folder, env=os.environ | {"MYPYPATH": str(ROOT / "packages/python")}, check=True)
