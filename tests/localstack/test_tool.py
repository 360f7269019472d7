"""Tests the options, errors and cleanup of lambda-inbox-localstack. DATABASE_URL must name a local server."""

import os
import re
import shutil
import signal
import subprocess
import time
import unittest
from pathlib import Path
from unittest import mock

import psutil
import psycopg
from lambda_inbox_localstack.processes import signal_tree
from project import ROOT, Project, temporary_folder

TOOL = "lambda-inbox-localstack"
SMALL = """
Transform: AWS::Serverless-2016-10-31
Parameters:
  Name: { Type: String, Default: none }
Resources:
  Queue: { Type: AWS::SQS::Queue, Properties: { VisibilityTimeout: 360 } }
  Echo:
    Type: AWS::Serverless::Function
    Properties:
      CodeUri: echo
      Runtime: python3.13
      Handler: echo.handler
      Timeout: 60
      Environment: { Variables: { NAME: !Ref Name, DATABASE_URL: "postgres://127.0.0.1:9/production" } }
      Events: { Messages: { Type: SQS, Properties: { Queue: !GetAtt Queue.Arn } } }
Outputs:
  QueueUrl: { Value: !Ref Queue }
  Echo: { Value: !Ref Echo }
"""
ECHO = """
import os
def handler(event, context):
    print("ERROR from the handler")
    return dict(os.environ)
"""
REFUNDS = """
import os, time
from lambda_inbox import create_inbox
from lambda_inbox.connect import connect

inbox = create_inbox("refunds", connect, key="/id")

@inbox.handler
def handler(message, tx):
    if message.body["account"] == "crash":
        os._exit(1)
    time.sleep(12 if message.body["account"] == "slow" else 0)
    inbox.publish(tx, os.environ["PUBLISH_TO"], {"refunded": message.body["id"]})
"""


def databases():
    with psycopg.connect(os.environ["DATABASE_URL"]) as server:
        return set(server.execute("SELECT datname FROM pg_database"))


class Tool(unittest.TestCase):
    def setUp(self):
        self.project = Project(temporary_folder(self.addCleanup), "python")
        self.project.use_installed_tool()
        self.scratch = temporary_folder(self.addCleanup)
        self.project.variables["TMPDIR"] = str(self.scratch)
        self.write("other/small.yaml", "\ufeff" + SMALL.replace("\n", "\r\n"))
        self.write("other/echo/echo.py", ECHO)
        self.small = f"{TOOL} --template other/small.yaml"

    def write(self, path, text):
        file = self.project.folder / path
        file.parent.mkdir(exist_ok=True)
        file.write_text(text)
        return file

    def read_until(self, process, text):
        output = ""
        for line in process.stdout:
            output += line
            if text in line:
                return output
        self.fail(output)

    def test_bad_input_is_refused_before_anything_starts(self):
        self.write("required.yaml", "Parameters: {Stage: {Type: String}}\nResources: {}")
        self.write("broken.yaml", "Resources: [")
        for line, expected in [
            (f"{TOOL} true", "the build of Consumer was not found in dist"),
            (f"{TOOL} --template absent.yaml true", "pass --template"),
            (f"{TOOL} --template broken.yaml true", "not valid YAML"),
            (f"{TOOL} --template required.yaml true", "Pass --parameter Stage=VALUE"),
            (f"{self.small} --parameter Title=1 true", "Its parameters are: Name"),
            (f"{self.small} --code dist=src true", "Correct the first path of --code"),
            (f"{self.small} no-such-test", "no-such-test was not found"),
            (f"DATABASE_URL=postgres://me:s3cret@127.0.0.1:9/shop {self.small} true", "Correct DATABASE_URL"),
        ]:
            with self.subTest(line):
                output = self.project.run(line, code=3)
                self.assertIn(expected, output)
                self.assertNotRegex(output, "Starting|Traceback|s3cret")

    def test_a_failed_command_sees_no_real_credentials_and_leaves_the_server_as_it_was(self):
        before = databases()
        mine = dict.fromkeys(["AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_PROFILE", "AWS_SHARED_CREDENTIALS_FILE"], "the-users-own")
        line = f"{self.small} --parameter 'Name=in {{dbname}}' sh -c 'env | grep ^AWS_; inbox-stack invoke $Echo; exit 7'"
        output = self.project.run(line, code=7, DATABASE_URL=os.environ["DATABASE_URL"], **mine)
        self.assertNotRegex(output, "the-users-own|/production|Starting Postgres")
        self.assertRegex(output, r'(?s)"NAME": "in localstack_.*\| ERROR from the handler')
        self.assertEqual((databases(), os.listdir(self.scratch)), (before, []))

    def test_the_stack_stays_up_on_loopback_and_the_printed_commands_work(self):
        with self.project.start(f"exec {self.small}", DATABASE_URL="postgres://database.invalid/shop") as tool:
            try:
                output = self.read_until(tool, "Press Ctrl-C")
                self.assertIn("Ignoring DATABASE_URL", output)
                sent = self.project.run("\n".join([*re.findall("(?m)^  .*", output), "echo $DATABASE_URL"]))
                self.assertIn('"result": "deleted"', sent)
                self.read_until(tool, "ERROR from the handler")
                sockets = [each for process in psutil.Process(tool.pid).children(recursive=True) for each in process.net_connections()]
                self.assertEqual({each.laddr.ip for each in sockets}, {"127.0.0.1"})
            finally:
                self.assert_cleans_up(tool, os.killpg, signal.SIGINT)
        self.assertRaisesRegex(psycopg.OperationalError, "refused", psycopg.connect, sent.split()[-1])

    def test_a_signal_cleans_up_during_each_step(self):
        before = databases()
        line = f"exec {self.small} sh -c 'sh -c \"echo Sleeping; exec sleep 600\"; true'"
        for step, number in ("Starting LocalStack", signal.SIGINT), ("Deploying", signal.SIGINT), ("Sleeping", signal.SIGTERM):
            with self.subTest(step), self.project.start(line, DATABASE_URL=os.environ["DATABASE_URL"]) as tool:
                self.read_until(tool, step)
                self.assert_cleans_up(tool, os.kill, number)
                self.assertEqual(databases(), before)

    def test_a_cancelled_script_does_not_continue_on_a_busy_machine(self):
        def send_slowly(process, number):
            os.kill(process.pid, number)
            time.sleep(0.5)

        line = "sh -c 'echo Sleeping; exec sleep 600'; echo Continued"
        with subprocess.Popen(line, shell=True, stdout=subprocess.PIPE, text=True) as script:
            self.read_until(script, "Sleeping")
            with mock.patch.object(psutil.Process, "send_signal", send_slowly):
                signal_tree(script.pid, signal.SIGTERM)
            self.assertEqual((script.stdout.read(), script.wait()), ("", -signal.SIGTERM))

    def assert_cleans_up(self, tool, kill, number):
        started = psutil.Process(tool.pid).children(recursive=True)
        kill(tool.pid, number)
        self.assertNotIn("Traceback", tool.communicate(timeout=120)[0])
        self.assertEqual((tool.returncode, os.listdir(self.scratch)), (128 + number, []))
        _, left = psutil.wait_procs(started, timeout=10)
        self.assertEqual([process for process in left if process.status() != psutil.STATUS_ZOMBIE], [])

    def test_a_failed_deployment_names_the_resource_and_the_reason(self):
        with self.project.edited("other/small.yaml", "python3.13", "python2.1"):
            self.assertRegex(self.project.run(f"{self.small} true", code=3), r"(?s)deployment failed.*Echo: .*python2\.1")

    def test_a_build_for_another_processor_is_named(self):
        program = bytearray(Path(shutil.which("true")).read_bytes())
        program[18:20] = b"\x4b\x00"  # The ELF header's machine: a VAX, for which nobody has registered an emulator.
        file = self.write("foreign", "")
        file.write_bytes(program)
        file.chmod(0o755)
        with self.project.edited("other/small.yaml", "python3.13", "provided.al2023"):
            self.assertIn("built for another architecture", self.project.run(f"{self.small} --code echo=foreign true", code=3))

    def test_a_build_for_another_python_is_named(self):
        self.project.run("sh build.sh $(uname -m | sed s/arm64/aarch64/) 3.10")
        self.assertRegex(self.project.run(f"{TOOL} true", code=3), "built for cpython-310.*but your python3 is cpython-3")

    def test_several_consumers_and_the_outbox(self):
        self.project.add_second_consumer("handler.handler", "refunds.handler")
        self.write("src/refunds.py", REFUNDS)
        shutil.copy(ROOT / "tests/localstack/on_the_stack.py", self.project.folder / "tests")
        self.write("other/before.yaml", "Resources: { ReceiptsQueueUrl: { Type: AWS::SQS::Queue, Properties: { QueueName: receipts } } }")
        options = "--before other/before.yaml --parameter PublishTo=arn:aws:sqs:eu-central-1:000000000000:receipts"
        with self.project.edited("template.yaml", "maxReceiveCount: 22", "maxReceiveCount: 6"):
            self.assertIn("4 passed", self.project.run(f"sh localstack.sh {options} pytest tests/on_the_stack.py"))
