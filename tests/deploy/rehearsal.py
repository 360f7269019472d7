"""Runs scripts/test-aws on MiniStack: `make test-deploy ARGS="-p rehearsal.py"`.

The script finds two wrappers on its PATH. `cargo-lambda` builds for this machine, and `aws` replaces the database, which MiniStack
cannot create. tests/scripts/test_aws_script.py has the failures that MiniStack cannot produce.
"""

import json
import os
import pathlib
import re
import secrets
import signal
import subprocess
import sys
import unittest

from project import IS_ARM, ROOT, TARGET, Database, aws, scratch

ACCOUNT = "000000000000"
RECORDS = scratch() / "state/lambda-inbox/test-aws"
# Each project is built once, and later runs get a copy.
CARGO_LAMBDA = f"""#!/bin/bash -e
arguments=("${{@/--arm64/{"--arm64" if IS_ARM else "--x86-64"}}}")
built=$BUILDS/${{PWD##*/}}
[ ! -e "$built" ] || {{ mkdir target; exec cp -r "$built" target/lambda; }}
'{TARGET}/tools/sam/bin/cargo-lambda' "${{arguments[@]/--release/--quiet}}"
strip target/lambda/*/bootstrap
cp -r target/lambda "$built"
"""
# AFTER_CREATE is run once CloudFormation has accepted the first consumer's stack, and before the script knows that.
AWS = f"""#!/usr/bin/env python3
import os, pathlib, subprocess, sys
arguments = [word.replace('"ParameterValue": "inbox"', '"ParameterValue": "%s"' % os.environ["DATABASE_NAME"]) for word in sys.argv[1:]]
arguments = ["file://" + os.environ["STAND_IN"] if word.endswith("/database.yaml") else word for word in arguments]
if "package" in arguments:
    template = pathlib.Path(arguments[arguments.index("--template-file") + 1])
    template.write_text(template.read_text().replace('"5432"', '"%s"' % os.environ["DATABASE_PORT"]))
assert arguments[-2:] == ["--endpoint-url", os.environ["AWS_ENDPOINT_URL"]], arguments
code = subprocess.call(['{TARGET}/tools/aws/bin/aws', *arguments])
if "create-stack" in arguments and any(word.endswith("-sqs") for word in arguments):
    subprocess.call(os.environ.get("AFTER_CREATE", "true"), shell=True)
sys.exit(code)
"""


def setUpModule():
    # A background job inherits an ignored SIGINT, and the script would then ignore Ctrl-C too.
    signal.signal(signal.SIGINT, signal.default_int_handler)


def inventory() -> set[str]:
    """Everything of the kinds that the test creates."""

    def names(service: str, operation: str, query: str) -> set[str]:
        return {f"{service} {name}" for name in aws(service).get_paginator(operation).paginate().search(query) if name}

    return {
        *names("cloudformation", "list_stacks", "StackSummaries[?StackStatus != 'DELETE_COMPLETE'].StackName"),
        *names("s3", "list_buckets", "Buckets[].Name"),
        *names("sqs", "list_queues", "QueueUrls"),
        *names("logs", "describe_log_groups", "logGroups[].logGroupName"),
        *names("lambda", "list_functions", "Functions[].FunctionName"),
        *names("iam", "list_roles", "Roles[].RoleName"),
        *names("cloudwatch", "describe_alarms", "MetricAlarms[].AlarmName"),
        *names("rds", "describe_db_instances", "DBInstances[].DBInstanceIdentifier"),
        *names("rds", "describe_db_snapshots", "DBSnapshots[].DBSnapshotIdentifier"),
    }


def create_decoys(prefix: str):
    """Somebody else's resources, whose names a search by prefix or by tag would find."""
    template = json.dumps({"Resources": {"Queue": {"Type": "AWS::SQS::Queue"}}})
    aws("cloudformation").create_stack(StackName=f"{prefix}-sqs-decoy", TemplateBody=template)
    aws("cloudformation").get_waiter("stack_create_complete").wait(StackName=f"{prefix}-sqs-decoy", WaiterConfig={"Delay": 1})
    aws("s3").create_bucket(Bucket=f"{prefix}-decoy", CreateBucketConfiguration={"LocationConstraint": "eu-central-1"})
    aws("sqs").create_queue(QueueName=f"{prefix}-sqs-Queue-decoy", tags={"aws:cloudformation:stack-name": f"{prefix}-sqs"})
    aws("logs").create_log_group(logGroupName=f"{prefix}-sqs-Logs-decoy")
    aws("logs").create_log_group(logGroupName=f"/aws/rds/instance/{prefix}-database-decoy/postgresql")
    aws("rds").create_db_instance(DBInstanceIdentifier=f"{prefix}-database-decoy", DBInstanceClass="db.t4g.micro", Engine="postgres")


class Rehearsal(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        for tool in "aws", "sam-python":
            subprocess.run([ROOT / "scripts/tool", tool, "--version"], check=True, stdout=subprocess.DEVNULL)
        cls.wrappers = scratch() / "wrappers"
        cls.wrappers.mkdir()
        # A shim, such as pyenv's, would put its own folder and its `aws` ahead of the wrappers.
        (cls.wrappers / "python3").symlink_to(os.path.realpath(sys.executable))
        for name, script in {"aws": AWS, "cargo-lambda": CARGO_LAMBDA}.items():
            (cls.wrappers / name).write_text(script)
            (cls.wrappers / name).chmod(0o755)

    def setUp(self):
        self.database = Database(f"rehearsal-{secrets.token_hex(4)}", self.addCleanup)
        self.stand_in = scratch() / f"{self.database.name}.json"
        self.write_stand_in()
        self.environment = {name: value for name, value in os.environ.items() if name not in ("ARGS", "MAKEFLAGS")} | {
            # A user's shell has the settings of their own inbox.
            "DATABASE_URL": "postgres:///sandbox?host=/nonexistent",
            "LAMBDA_INBOX_DYNAMODB_TABLE": "another-inbox",
            "LAMBDA_INBOX_RETENTION": "not a duration",
            "PATH": f"{self.wrappers}:{os.environ['PATH']}",
            "INBOXCTL": os.environ.get("INBOXCTL", str(TARGET / "debug/inboxctl")),
            "XDG_STATE_HOME": str(scratch() / "state"),
            "TMPDIR": str(scratch()),
            "BUILDS": str(scratch()),
            "STAND_IN": str(self.stand_in),
            "DATABASE_NAME": self.database.name,
            "DATABASE_PORT": str(self.database.port),
            # As in project.py, so that the compiled dependencies are shared and nothing asks rustup for a target.
            "CARGO_BUILD_TARGET": subprocess.check_output(["rustc", "--print", "host-tuple"], text=True).strip(),
            "CARGO_LAMBDA_COMPILER": "cargo",
            "RUSTUP_DIST_SERVER": "http://127.0.0.1:9",
        }

    def write_stand_in(self):
        """A stack with a bare RDS instance, and with outputs that lead to the test's Postgres."""
        outputs = {
            "DatabaseHost": self.database.host,
            "OwnerSecretArn": self.database.secret_arn,
            "SubnetIds": "subnet-00000001,subnet-00000002",
            "SecurityGroupId": "sg-00000001",
        }
        parameters = ["DatabaseClass", "DatabaseBackupDays", "DatabaseMultiAz", "SqsEndpoint"]
        for name in [*outputs, *parameters]:
            self.assertIn(f"\n  {name}:\n", (ROOT / "database.yaml").read_text())
        instance = {"Engine": "postgres", "DBInstanceClass": {"Ref": "DatabaseClass"}}
        template = {
            "Parameters": {name: {"Type": "String"} for name in parameters},
            "Resources": {"Database": {"Type": "AWS::RDS::DBInstance", "DeletionPolicy": "Delete", "Properties": instance}},
            "Outputs": {name: {"Value": value} for name, value in outputs.items()},
        }
        self.stand_in.write_text(json.dumps(template))

    def rehearse(self, answer: str = ACCOUNT, options: tuple[str, ...] = (), **variables: str) -> int:
        """Creates the decoys while the script waits for the answer. Returns its exit code."""
        with subprocess.Popen(
            [ROOT / "scripts/test-aws", *options],
            env=self.environment | variables,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,
        ) as script:
            self.question = ""
            before_the_script = inventory()
            while "type the account number" not in self.question:
                line = script.stdout.readline()
                self.assertTrue(line, f"the script ended before it asked:\n{self.question}")
                self.question += line
            self.assertEqual(inventory(), before_the_script)
            (self.prefix,) = re.findall(r"Prefix +(\S+)", self.question)
            create_decoys(self.prefix)
            self.before = inventory()
            self.output, _ = script.communicate(answer)
        self.table = "\n".join(re.findall(r"(?m)^\|.*", self.output))
        self.results = dict(re.findall(r"(?m)^\| (.+?) \| (.+?) \|", self.table)[1:])
        self.assertNotIn(ACCOUNT, self.table)
        self.assertNotIn(self.database.password, self.output)
        return script.returncode

    def record(self) -> pathlib.Path:
        return RECORDS / f"{self.prefix}.json"

    def assert_only_the_decoys_remain(self):
        self.assertEqual(inventory(), self.before, self.output)
        self.assertFalse(self.record().exists())

    def test_the_checks_pass_or_are_skipped_and_only_the_decoys_remain(self):
        code = self.rehearse(options=("--blocked-group",))
        print(f"\n{self.table}")
        self.assertEqual(code, 0, self.output)
        skipped = [step for step, result in self.results.items() if result != "passed"]
        only_on_aws = [
            "Create the database and its VPC",
            "A queue policy can deny the console's redrive",
            "FIFO: a poison message reaches the DLQ alone, and the order holds",
            "Blocked group: the age metric rises",
        ]
        self.assertEqual(skipped, only_on_aws)
        self.assertIn("maxReceiveCount is 1000 again", self.table)
        self.assertEqual(self.database.query("SELECT count(*) FROM payment WHERE id = 'blocked' OR id LIKE 'later-%'"), [(3,)])
        self.assertEqual(self.database.query("SELECT id FROM payment GROUP BY id HAVING count(*) > 1"), [])
        self.assertEqual(self.database.query("SELECT count(*) FROM payment WHERE id IN ('twice', 'old', 'new', 'flaky-0-0')"), [(4,)])
        self.assert_only_the_decoys_remain()

    def test_another_answer_creates_nothing(self):
        self.assertEqual(self.rehearse("yes\n"), 1)
        self.assertRegex(self.question, rf"(?s)Account +{ACCOUNT}.*Region +eu-central-1.*Time .*minutes.*Cost .*\$")
        self.assertEqual(self.output, "")
        self.assert_only_the_decoys_remain()

    def test_a_failed_deployment_is_reported_and_deleted(self):
        self.database.query(f"ALTER DATABASE {self.database.name} SET search_path = missing")
        self.assertEqual(self.rehearse(), 1)
        self.assertRegex(self.table, r"Deploy the consumers \| FAILED \| Tables: .*your own SQL failed")
        self.assertEqual((self.results["A duplicate has one effect"], self.results["Clean up"]), ("not run", "passed"))
        self.assertIn("the migration failed", "".join(file.read_text() for file in RECORDS.glob(f"{self.prefix}-*.log")))
        self.assert_only_the_decoys_remain()

    def test_ctrl_c_while_a_stack_is_being_created_deletes_everything(self):
        # A terminal sends Ctrl-C to the whole process group.
        self.assertEqual(self.rehearse(AFTER_CREATE="kill -INT 0"), 1)
        self.assertEqual((self.results["Deploy the consumers"], self.results["Clean up"]), ("interrupted", "passed"), self.output)
        self.assert_only_the_decoys_remain()

    def test_the_cleanup_resumes_after_the_script_is_killed(self):
        self.assertEqual(self.rehearse(AFTER_CREATE="kill -KILL 0"), -signal.SIGKILL)
        self.assertIn(f"cloudformation {self.prefix}-sqs", inventory())
        self.assertTrue(self.record().exists())
        (command,) = re.findall(rf"make test-aws CLEANUP={self.prefix}", self.question)
        # The record has the Region.
        other_region = {"AWS_REGION": "us-west-2", "AWS_DEFAULT_REGION": "us-west-2"}
        self.output = subprocess.check_output(command.split(), cwd=ROOT, env=self.environment | other_region, text=True)
        self.assert_only_the_decoys_remain()
