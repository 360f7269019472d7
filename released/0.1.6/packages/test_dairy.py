"""What release 0.1.6 added to the packages. If a test fails, fix the product: see released/README.md."""

import json
import os
import pathlib
import sys
import unittest
import uuid

HERE = pathlib.Path(__file__).resolve().parent
# The helpers of an earlier release never change either.
sys.path.append(str(HERE.parents[1] / "0.3/packages"))

from premises import REGION, TSC, WithDatabase, aws, emulator, new_folder, record, run
from test_module import inputs

QUEUES = f"arn:aws:sqs:{REGION}:000000000000"


class Package:
    """The tests for both packages."""

    def open_dairy(self, **variables):
        self.database.execute("CREATE TABLE IF NOT EXISTS booking (what text)")
        dairy = self.start(self.module, AWS_LAMBDA_FUNCTION_NAME="dairy", **variables)
        dairy.invoke("migrate", {})
        return dairy

    def bookings(self):
        return self.column("SELECT what FROM booking ORDER BY what")

    def assert_only_poison_is_retried_sooner(self, function, **variables):
        sqs = aws("sqs")
        name = uuid.uuid4().hex
        sqs.create_queue(QueueName=f"{name}-dlq")
        policy = json.dumps({"deadLetterTargetArn": f"{QUEUES}:{name}-dlq", "maxReceiveCount": 22})
        queue = sqs.create_queue(QueueName=name, Attributes={"VisibilityTimeout": "3600", "RedrivePolicy": policy})["QueueUrl"]

        def receive():
            return sqs.receive_message(QueueUrl=queue, MaxNumberOfMessages=10, WaitTimeSeconds=5).get("Messages", [])

        records = []
        for body in "fails", "poison":
            sqs.send_message(QueueUrl=queue, MessageBody=json.dumps(body))
            records.append(record(body, body) | {"eventSourceARN": f"{QUEUES}:{name}", "receiptHandle": receive()[0]["ReceiptHandle"]})
        # The inbox waits only briefly for SQS, so a busy machine may need another attempt.
        for _ in range(5):
            dairy = self.open_dairy(AWS_ENDPOINT_URL=emulator(), **variables)
            dairy.deliver(function, *records, retried=("fails", "poison"))
            if redelivered := receive():
                break
        self.assertEqual([json.loads(message["Body"]) for message in redelivered], ["poison"], dairy.log)

    def test_the_option_retries_poison_sooner(self):
        self.assert_only_poison_is_retried_sooner("with_option")

    def test_the_variable_retries_poison_sooner(self):
        self.assert_only_poison_is_retried_sooner("without_option", LAMBDA_INBOX_POISON_RETRY_S="1")

    def test_a_permanent_error_counts_as_poison_with_exactly_once(self):
        dairy = self.open_dairy()
        dairy.deliver("own_transaction", record("sour", "milk"), retried=("sour",))
        metrics = [json.loads(line) for line in dairy.log.splitlines() if '"_aws"' in line]
        self.assertEqual(sum(line.get("lambda_inbox.inbox.poison", 0) for line in metrics), 1, dairy.log)

    def test_joined_code_can_catch_only_a_lock_timeout_that_it_has_asked_for(self):
        self.database.execute(f"CREATE TABLE churn (); ALTER DATABASE {self.name} SET lock_timeout = '1s'")
        dairy = self.open_dairy()
        with self.database.transaction():
            self.database.execute("LOCK churn")
            dairy.deliver("joined", record("nowait", ["LOCK churn NOWAIT"]))
            dairy.deliver("joined", record("own", ["SET LOCAL lock_timeout = '10ms'", "LOCK churn"]))
            dairy.deliver("joined", record("waits", ["LOCK churn"]), retried=("waits",))
        self.assertEqual(self.bookings(), ["nowait", "own"])


class Node(Package, WithDatabase):
    @classmethod
    def setUpClass(cls):
        folder = new_folder(HERE / "test_data/dairy.cts")
        run(folder, *TSC, "dairy.cts")
        cls.module = folder / "dairy.cjs"

    def test_a_pools_listener_runs_before_each_message(self):
        self.open_dairy().deliver("with_listener", record("first", "milk"), record("second", "milk"))
        self.assertEqual(self.bookings(), ["nobody", "nobody"])


class Python(Package, WithDatabase):
    @classmethod
    def setUpClass(cls):
        cls.module = new_folder(HERE / "test_data/dairy.py") / "dairy.py"

    def test_a_failed_messages_generator_does_not_write_with_a_later_message(self):
        dairy = self.open_dairy()
        dairy.deliver("with_generator", record("fails", "fails"), retried=("fails",))
        dairy.deliver("with_generator", record("later", "milk"))
        self.assertEqual(self.bookings(), ["later"])

    def test_mypy_accepts_the_program(self):
        # boto3 has no types.
        options = ["--strict", "--cache-dir", os.devnull, "--follow-imports=silent", "--disable-error-code=import-untyped"]
        run(self.module.parent, sys.executable, "-m", "mypy", *options, "dairy.py")


class Deployment(unittest.TestCase):
    def test_both_constructs_pass_the_poison_delay_to_their_function(self):
        folder = new_folder(HERE / "test_data/dairy_stack.cts")
        # The package may be a link, and its types must find those of CDK.
        run(folder, *TSC, "--preserveSymlinks", "dairy_stack.cts")
        run(folder, "node", "dairy_stack.cjs", CDK_VALIDATION="false")
        resources = json.loads((folder / "out/Dairy.template.json").read_bytes())["Resources"].values()
        functions = [resource["Properties"] for resource in resources if resource["Type"] == "AWS::Lambda::Function"]
        for name, seconds in ("milk", "3"), ("cream", "5"):
            (function,) = (function for function in functions if function.get("FunctionName") == name)
            self.assertEqual(function["Environment"]["Variables"]["LAMBDA_INBOX_POISON_RETRY_S"], seconds)

    def test_the_terraform_module_has_an_optional_poison_delay(self):
        self.assertEqual(inputs()["poison_retry_seconds"], {"type": "number", "default": "null"})
