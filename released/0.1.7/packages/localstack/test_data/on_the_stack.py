"""The command that the tool runs. It exits with 7 if every test passes."""

import json
import os
import subprocess
import sys
import unittest
from pathlib import Path
from urllib.parse import urlsplit

import boto3
import psycopg

QUEUE = os.environ["QueueUrl"]
DEAD_LETTERS = os.environ["DeadLetterQueueUrl"]
ECHO = os.environ["EchoFunctionName"]
database = psycopg.connect(os.environ["DATABASE_URL"], autocommit=True)
database.execute("CREATE TABLE loaf (id text, shelf text)")


def inbox_stack(*arguments):
    return json.loads(subprocess.check_output(["inbox-stack", *arguments]))


def shelves_of(key):
    return [shelf for (shelf,) in database.execute("SELECT shelf FROM loaf WHERE id = %s", [key])]


class OnTheStack(unittest.TestCase):
    def test_send_with_a_group_and_a_redelivery(self):
        sent = inbox_stack("send", QUEUE, '{"id": "rye"}', "--group", "top", "--redeliver", "--timeout", "300")
        self.assertEqual((sent["result"], sent["receives"], shelves_of("rye")), ("deleted", 2, ["top"]))

    def test_a_failed_commit_reaches_the_dlq(self):
        body = '{"id": "spelt"}'
        sent = inbox_stack("send", QUEUE, body, "--fail-commit", "spelt")
        self.assertEqual((sent["result"], shelves_of("spelt")), ("dead-lettered", []))
        received = inbox_stack("receive", DEAD_LETTERS, "--timeout", "300")
        self.assertEqual((received["messageId"], received["body"]), (sent["messageId"], body))

    def test_wait_for_a_message_from_an_sdk(self):
        attributes = {"inbox-stack-redeliver": {"DataType": "String", "StringValue": "yes"}}
        message = {"MessageBody": '{"id": "oat"}', "MessageGroupId": "low", "MessageDeduplicationId": "oat", "MessageAttributes": attributes}
        sqs = boto3.client("sqs", os.environ["AWS_REGION"], endpoint_url=os.environ["AWS_ENDPOINT_URL"])
        ended = inbox_stack("wait", sqs.send_message(QueueUrl=QUEUE, **message)["MessageId"])
        self.assertEqual((ended["result"], ended["receives"], shelves_of("oat")), ("deleted", 2, ["low"]))

    def test_invoke(self):
        self.assertEqual(inbox_stack("invoke", ECHO), {"event": {}})
        self.assertEqual(inbox_stack("invoke", ECHO, "[1]"), {"event": [1]})

    def test_a_failure_or_a_timeout_exits_with_1(self):
        for arguments in ["invoke", ECHO, '"fail"'], ["wait", "never-sent", "--timeout", "0.1"]:
            self.assertEqual(subprocess.run(["inbox-stack", *arguments], check=False).returncode, 1, arguments)

    def test_parameters_and_placeholders(self):
        *provided, username, password = os.environ["Placeholders"].split()
        self.assertEqual(os.environ["Provided"].split(), provided)
        url, host, port, dbname, secret_arn, topic = provided
        self.assertEqual(url, os.environ["DATABASE_URL"])
        self.assertEqual((host, int(port), dbname, username), (urlsplit(url).hostname, database.info.port, database.info.dbname, database.info.user))
        secrets = boto3.client("secretsmanager", endpoint_url=os.environ["AWS_ENDPOINT_URL"])
        secret = json.loads(secrets.get_secret_value(SecretId=secret_arn)["SecretString"])
        self.assertEqual((secret["username"], secret["password"]), (username, password))
        self.assertTrue(topic.startswith("arn:aws:sns:"), topic)

    def test_the_variables(self):
        self.assertEqual(os.environ["AWS_ENDPOINT_URL"], f"http://127.0.0.1:{os.environ['LOCALSTACK_PORT']}")
        self.assertNotIn("AWS_PROFILE", os.environ)
        for name in "functions.log", "localstack.log":
            self.assertTrue(Path(os.environ["INBOX_STACK"], name).is_file(), name)


sys.exit(7 if unittest.main(exit=False).result.wasSuccessful() else 1)
