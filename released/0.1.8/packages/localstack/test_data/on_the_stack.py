"""The command that the tool runs. It exits with 7 if every test passes."""

import json
import os
import subprocess
import sys
import unittest
from urllib.parse import urlsplit


def inbox_stack(*arguments):
    return json.loads(subprocess.check_output(["inbox-stack", *arguments]))


class OnTheStack(unittest.TestCase):
    def test_the_queues_of_both_stacks_are_variables(self):
        self.assertTrue(os.environ["Refunds"].startswith("http"))
        self.assertEqual(inbox_stack("send", os.environ["Tickets"], "{}", "--timeout", "300")["result"], "deleted")

    def test_the_region(self):
        self.assertEqual(os.environ["AWS_REGION"], "us-west-2")
        self.assertIn(":us-west-2:", os.environ["TicketsArn"])

    def test_the_function_has_its_layer_and_its_references(self):
        answer = inbox_stack("invoke", os.environ["GateFunctionName"])
        self.assertEqual(answer["fare"], 12)
        url = urlsplit(os.environ["DATABASE_URL"])
        expected = {
            "AWS_REGION": "us-west-2",
            "ROUTE": "north",
            "LOGIN": os.environ["DATABASE_URL"],
            "IMPORTED": os.environ["TicketsArn"],
            "CLUSTER": f"{url.hostname} {url.path[1:]}",
        }
        self.assertEqual({name: answer["variables"][name] for name in expected}, expected)


sys.exit(7 if unittest.main(exit=False).result.wasSuccessful() else 1)
