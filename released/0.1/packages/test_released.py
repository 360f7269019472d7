"""The packages and SQL functions of release 0.1. If a test fails, mend the product: see released/README.md."""

import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest
import uuid
from typing import Any
from urllib.parse import urlsplit

import psycopg

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[2]
SERVER = os.environ["DATABASE_URL"]
PUBLISHED = "0199c0de-71aa-7b31-8c55-3f2a9d41e6b0"


def record(name: str, body: str, attributes: dict[str, str] | None = None, group: str = "") -> dict[str, Any]:
    system = {"SentTimestamp": "1772439300000", "ApproximateReceiveCount": "1"}
    return {
        "messageId": name,
        "receiptHandle": f"receipt-{name}",
        "body": body,
        "awsRegion": "eu-central-1",
        "eventSource": "aws:sqs",
        "eventSourceARN": "arn:aws:sqs:eu-central-1:111122223333:orders" + (".fifo" if group else ""),
        "attributes": system | ({"MessageGroupId": group} if group else {}),
        "messageAttributes": {key: {"dataType": "String", "stringValue": text} for key, text in (attributes or {}).items()},
    }


def on_server(sql: str) -> None:
    with psycopg.connect(SERVER, autocommit=True) as server:
        server.execute(sql)


class Released(unittest.TestCase):
    def setUp(self) -> None:
        name = f"released_{uuid.uuid4().hex}"
        on_server(f"CREATE DATABASE {name}")
        self.addCleanup(on_server, f"DROP DATABASE {name} WITH (FORCE)")
        self.url = urlsplit(SERVER)._replace(path=f"/{name}", query="").geturl()
        self.database = psycopg.connect(self.url, autocommit=True)
        self.addCleanup(self.database.close)
        self.database.execute("CREATE TABLE booking (what text)")
        for schema in ("lambda_inbox", "branch"):
            self.database.execute(f"CREATE SCHEMA {schema}")
            for migration in sorted((ROOT / "migrations").glob("*.sql")):
                self.database.execute(migration.read_text().replace("lambda_inbox.", f"{schema}."))

    def column(self, sql: str, *values: str) -> list[Any]:
        return [row[0] for row in self.database.execute(sql, values)]

    def check(self, *program: str) -> None:
        def deliver(records: list[dict[str, Any]], failed: list[str], counts: dict[str, int], **variables: str) -> None:
            variables |= {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "packages/python")}
            variables |= {"DATABASE_URL": self.url, "AWS_LAMBDA_FUNCTION_NAME": "till"}
            event = json.dumps({"Records": records})
            ended = subprocess.run(program, input=event, env=variables, capture_output=True, text=True, check=False)
            self.assertEqual(ended.returncode, 0, ended.stderr)
            *log, answer = ended.stdout.splitlines()
            self.assertCountEqual([it["itemIdentifier"] for it in json.loads(answer)["batchItemFailures"]], failed, ended.stderr)
            for outcome, count in counts.items():
                metric = f"lambda_inbox.inbox.{outcome}"
                line = next(json.loads(it) for it in log if f'"{metric}"' in it)
                self.assertEqual((line[metric], line["function_name"], line["consumer"]), (count, "till", "shop"))
                self.assertIn("lambda-inbox", [it["Namespace"] for it in line["_aws"]["CloudWatchMetrics"]])

        records = [record(body, body) for body in ("tea", "fail", "nothing", "no claim")]
        records += [record("m-1", "milk", {"inbox-id": PUBLISHED}), record("m-2", "salt", {"inbox-redrive": "v1;m-0;1772439300000"})]
        deliver(records, ["fail", "no claim"], {"processed": 3, "failed": 1, "ignored": 1, "boundary_violations": 1})

        records = [record(body, body, group=group) for body, group in (("fail", "a"), ("behind", "a"), ("tea", "b"), ("jam", "b"))]
        deliver(records, ["fail", "behind"], {"duplicates": 1, "not_started": 1})

        records = [record("m-3", "rice", {"ref": "O'Neil 7"}), record("m-4", "no key")]
        deliver(records, ["m-4"], {"poison": 1}, ATTRIBUTE="ref", LAMBDA_INBOX_SCHEMA="branch")

        self.assertCountEqual(self.column("SELECT what FROM booking"), ["tea", "milk", "salt", "jam", "rice"])
        for key in (("tea", "sqs"), ("m-0", "sqs"), (PUBLISHED, "outbox")):
            self.assertEqual(self.column("SELECT lambda_inbox.has_committed('shop', %s, %s)", *key), [True], key)
        self.assertEqual(self.column("SELECT branch.has_committed('shop', %s, 'ref')", "O'Neil 7"), [True])

    def test_a_consumer_in_python_books_once(self) -> None:
        self.check(sys.executable, "-B", str(HERE / "consumer.py"))

    def test_an_asynchronous_consumer_in_python_books_once(self) -> None:
        self.check(sys.executable, "-B", str(HERE / "consumer.py"), "async")

    def test_a_consumer_in_typescript_compiles_and_books_once(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            os.symlink(os.environ["LAMBDA_INBOX_NODE_MODULES"], f"{folder}/node_modules")
            shutil.copy(HERE / "consumer.cts", folder)
            options = ["--strict", "--skipLibCheck", "--module", "nodenext", "--target", "es2022", "--types", "node"]
            subprocess.run(["node_modules/.bin/tsc", *options, "consumer.cts"], cwd=folder, check=True)
            self.check("node", f"{folder}/consumer.cjs")

    def test_any_language_can_claim_in_sql(self) -> None:
        named = "consumer => 'shop', message_id => 'o-1', source => 'ref'"
        for key, more in (("'shop', 'm-1'", ""), (named, ", sent_at => now(), delivery => 'm-2', time_left => '1 minute'")):
            for is_new in (True, False):
                self.assertEqual(self.column(f"SELECT lambda_inbox.has_committed({key})"), [not is_new])
                with self.database.transaction(force_rollback=not is_new):
                    self.assertEqual(self.column(f"SELECT lambda_inbox.claim({key}{more})"), [is_new])
