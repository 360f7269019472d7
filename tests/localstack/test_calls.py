"""The tool skips the delay before a `check`, but not while the call is running."""

import unittest

from project import Project, temporary_folder

HANDLER = """
import pathlib, time
from lambda_inbox import NotDone, create_inbox
from lambda_inbox.connect import connect

inbox = create_inbox("web-shop", connect)

@inbox.handler
def handler(message, tx):
    ledger = pathlib.Path(message.body["ledger"])

    def charge():
        ledger.touch()
        time.sleep(message.body["seconds"])
        with ledger.open("a") as file:
            file.write("charged")
        raise TimeoutError("the response was lost")

    def check():
        if not ledger.read_text():
            raise NotDone("no charge found")
        return "found"

    inbox.once("charge", {"ledger": ledger.name}, charge, check=check, id=ledger.name)
"""
TEST = """
send() { inbox-stack send "$1" "$(printf '{"ledger": "%s", "seconds": %s}' "$PWD/$2" "$3")"; }
send "$QueueUrl" quick 0
send "$QueueUrl" slow 8 &
while [ ! -e slow ] && kill -0 $!; do sleep 0.1; done
send "$RefundsQueueUrl" slow 0
wait $!
"""


class ToolWithCalls(unittest.TestCase):
    def test_a_check_finds_a_lost_response_and_waits_for_a_call_in_another_function(self):
        project = Project(temporary_folder(self.addCleanup), "python")
        project.use_installed_tool()
        project.add_second_consumer("handler.handler", "handler.handler")
        (project.folder / "src/handler.py").write_text(HANDLER)
        (project.folder / "test.sh").write_text(TEST)
        self.enterContext(project.edited("template.yaml", "KeyRetention:", "Schema: shop\n        KeyRetention:"))
        with project.edited("template.yaml", 'LAMBDA_INBOX_PROBES: "on"', "LAMBDA_INBOX_SCHEMA: shop"):
            output = project.run("sh localstack.sh sh -e test.sh")
        self.assertEqual(output.count('"result": "deleted"'), 3, output)
        self.assertEqual([(project.folder / name).read_text() for name in ("quick", "slow")], ["charged", "charged"])
