"""Orders go from SNS through the examples for TypeScript and Python, and through their outbox to the example `payments` in Rust.

The packages are packed, and installed outside of the checkout. ORDERS is the number of orders for each of the two functions:

    ORDERS=5000 make test-packages ARGS=whole_way
"""

import json
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from support import MODULES, ROOT, TESTS, Database, emulator
from support.commands import INBOXCTL
from support.environment import Environment

ORDERS = int(os.environ.get("ORDERS", "100"))
RECEIVES_MAX = 10
# Each poller kills its function in one of so many invocations.
KILL_EVERY = 12


def run(*program, **options):
    ran = subprocess.run(program, capture_output=True, text=True, check=False, **options)
    assert ran.returncode == 0, ran.stdout + ran.stderr
    return ran.stdout


def install_typescript(folder):
    """Returns the command that runs the function."""
    for name in "orders.ts", "schema.ts":
        shutil.copy(ROOT / "examples/orders-typescript" / name, folder)
    (folder / "package.json").write_text("{}")
    packed = run("npm", "pack", "--silent", ROOT / "packages/node", cwd=folder).strip()
    run("npm", "install", "--offline", "--no-audit", f"./{packed}", cwd=folder)
    # The other libraries come from NODE_PATH. The bundle runs without it.
    bundle = [Path(MODULES, ".bin/esbuild"), "orders.ts", "--bundle", "--platform=node", "--outfile=orders.cjs"]
    run(*bundle, cwd=folder, env=os.environ | {"NODE_PATH": MODULES})
    shutil.rmtree(folder / "node_modules")
    return ["node", shutil.copy(TESTS / "node/bootstrap.mjs", folder), "./orders.cjs"]


def install_python(folder):
    """Returns the command that runs the function."""
    for name in "orders.py", "schema.py":
        shutil.copy(ROOT / "examples/orders-python" / name, folder)
    # A build leaves files beside its source.
    source = shutil.copytree(ROOT / "packages/python", folder / "source")
    run(
        sys.executable,
        "-m",
        "pip",
        "install",
        "--disable-pip-version-check",
        "--no-deps",
        "--no-build-isolation",
        "--target",
        folder,
        source,
    )
    shutil.rmtree(source)
    return [sys.executable, shutil.copy(TESTS / "python/bootstrap.py", folder), "orders"]


class Service:
    """A queue with its dead-letter queue, a function and a database. Two pollers deliver, repeat some messages, and kill the function."""

    def __init__(self, example, program, folder, variables, cleanup):
        self.database = Database()
        cleanup(self.database.drop)
        self.database.connection.execute("DROP TABLE account;" + (ROOT / "examples" / example / "schema.sql").read_text())
        self.dead_letters = emulator.Queue()
        redrive = json.dumps({"deadLetterTargetArn": self.dead_letters.arn, "maxReceiveCount": RECEIVES_MAX})
        self.queue = emulator.Queue(VisibilityTimeout=600, RedrivePolicy=redrive)
        self.program, self.folder, self.log = program, folder, folder / f"{example}.log"
        self.variables = emulator.variables() | variables | {"DATABASE_URL": self.database.url}
        self.seen = []

    def drain(self):
        with ThreadPoolExecutor(2) as threads, self.log.open("a") as log:
            for poller in [threads.submit(self.poll, log) for _ in range(2)]:
                poller.result()

    def poll(self, log):
        environment, invocations, took = None, 0, 0
        try:
            while records := self.queue.receive():
                environment = environment or Environment(self.program, self.folder, self.variables, log)
                invocations, began = invocations + 1, time.monotonic()
                response = environment.invoke({"Records": records}, random.uniform(0, took / 2) if invocations % KILL_EVERY == 4 else None)
                took = time.monotonic() - began
                if response is None:
                    assert environment.process.returncode == -signal.SIGKILL, self.log.read_text()[-3000:]
                    self.seen.append("kills")
                    environment = environment.stop()
                self.settle(records, response)
        finally:
            if environment:
                environment.stop()

    def settle(self, records, response):
        failed = {it["itemIdentifier"] for it in response["batchItemFailures"]} if response else {it["messageId"] for it in records}
        done = [it for it in records if it["messageId"] not in failed]
        repeated = [it for it in done if it["attributes"]["ApproximateReceiveCount"] == "1" and random.random() < 0.1]
        self.seen += ["duplicates"] * len(repeated)
        self.queue.delete([it for it in done if it not in repeated])
        if back := [it for it in records if it not in done or it in repeated]:
            entries = [{"Id": str(place), "ReceiptHandle": it["receiptHandle"], "VisibilityTimeout": 0} for place, it in enumerate(back)]
            emulator.client("sqs").change_message_visibility_batch(QueueUrl=self.queue.url, Entries=entries)


def publish(topic, orders):
    for start in range(0, len(orders), 10):
        entries = [{"Id": str(place), "Message": json.dumps({"order": it})} for place, it in enumerate(orders[start : start + 10])]
        assert not emulator.client("sns").publish_batch(TopicArn=topic, PublishBatchRequestEntries=entries).get("Failed")


class WholeWay(unittest.TestCase):
    def check(self, example, install):
        folder = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, folder)
        payments = Service("payments", [INBOXCTL.with_name("payments")], folder, {}, self.addCleanup)
        payments.database.connection.execute("INSERT INTO account VALUES ('customer', 1000000000), ('shop', 0)")
        shop = Service(example, install(folder), folder, {"PAYMENTS_QUEUE": payments.queue.arn}, self.addCleanup)
        topic = emulator.topic(shop.queue)

        orders = [{"id": f"o-{number}", "customer": "customer", "amount": 1 + number % 97} for number in range(ORDERS)]
        resent = random.sample(orders, ORDERS // 10)
        changed = [it | {"amount": 1000} for it in random.sample(orders, 1 + ORDERS // 100)]
        # Half of the resends follow their order closely, so that two deliveries race. The others come after it was booked.
        publish(topic, sorted(orders + resent[::2], key=lambda it: int(it["id"][2:]) + random.uniform(0, 20)))
        shop.drain()
        publish(topic, resent[1::2] + changed)
        shop.drain()
        # A function that is killed after its COMMIT leaves its messages to the relay.
        left = shop.database.one("SELECT count(*) FROM lambda_inbox.outbox WHERE done_at IS NULL")
        # Skip the retry delay of sends that timed out.
        shop.database.connection.execute("UPDATE lambda_inbox.outbox SET due_at = now() WHERE done_at IS NULL AND error IS NOT NULL")
        run(INBOXCTL, "relay", env=shop.variables)
        sent = int(payments.queue.attribute("ApproximateNumberOfMessages"))
        payments.drain()

        print(
            f"{example}: {ORDERS} orders, {len(resent)} resends, {len(changed)} with another amount, {dict(Counter(shop.seen))}\n"
            f"payments: {sent} messages, {left} of them by the relay, {dict(Counter(payments.seen))}"
        )
        expected = Counter((it["id"], it["amount"]) for it in orders)
        for service, rows in (shop, "SELECT id, amount FROM orders"), (payments, "SELECT payment_id, amount FROM payment"):
            booked = Counter(service.database.connection.execute(rows))
            self.assertEqual({"lost": expected - booked, "too many": booked - expected}, {"lost": {}, "too many": {}}, rows)
        letters = [json.loads(json.loads(it["body"])["Message"])["order"] for it in shop.dead_letters.drain()]
        self.assertCountEqual(letters, changed)
        self.assertEqual(payments.dead_letters.drain(), [])
        self.assertLess(left, ORDERS / 2, "the function sends most messages itself")

    def test_each_order_is_booked_once_in_each_service(self):
        # Threads may share a client of boto3, but must not create it.
        for service in "sqs", "sns":
            emulator.client(service)
        ways = {"orders-typescript": install_typescript, "orders-python": install_python}
        with ThreadPoolExecutor(len(ways)) as threads:
            checks = {example: threads.submit(self.check, example, install) for example, install in ways.items()}
        for example, check in checks.items():
            with self.subTest(example):
                check.result()
