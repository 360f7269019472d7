"""The rules for addresses and for the lengths of pauses. Both packages must give the answers of one table."""

import json
import os
import subprocess
import sys
import time
import unittest
from unittest import mock

from support import ROOT, TESTS

sys.path.insert(0, str(ROOT / "packages/python"))
from lambda_inbox._core.ground.address import address_of
from lambda_inbox._core.pause.length import Rules, failed_of, pauses

ADDRESSES = json.loads((TESTS / "rules/addresses.json").read_bytes())
PAUSES = json.loads((TESTS / "rules/pauses.json").read_bytes())

NODE_ARNS = """({ text, region }) => {
  Object.assign(process.env, { AWS_REGION: region ?? '', AWS_DEFAULT_REGION: '' });
  return require('./core/ground/address').addressOf(text)?.arn ?? null;
}"""

NODE_PAUSES = """([failed, queue, max]) =>
  require('./core/pause/length').pauses(failed.map((it) => ({ ...it, wish: it.wish ?? undefined })), queue, max)"""


def in_node(function, inputs):
    program = f"console.log(JSON.stringify(JSON.parse(process.argv[1]).map({function})))"
    return json.loads(subprocess.check_output(["node", "-e", program, json.dumps(inputs)], cwd=ROOT / "packages/node"))


def python_arn(case):
    with mock.patch.dict(os.environ, AWS_REGION=case.get("region", ""), AWS_DEFAULT_REGION=""):
        address = address_of(case["text"])
    return address and address.arn


def python_pauses(failed, queue, limit):
    rules = Rules(queue["timeout"], queue["retention"], queue["receivesMax"])
    return pauses([failed_of(it["record"], it.get("group"), it["wish"]) for it in failed], rules, limit)


def all_pauses(cases):
    """For each language and each case, the pauses by the places of their messages."""
    inputs = []
    for case in cases:
        failed = []
        for place, it in enumerate(case["failed"]):
            sent = int(1000 * (time.time() - it.get("age", 0)))
            attributes = {"ApproximateReceiveCount": str(it["receives"]), "SentTimestamp": str(sent)}
            failed.append(it | {"record": {"receiptHandle": place, "attributes": attributes}})
        inputs.append((failed, PAUSES["queue"] | case.get("queue", {}), PAUSES["maxSeconds"]))
    found = {"python": [python_pauses(*it) for it in inputs], "node": in_node(NODE_PAUSES, inputs)}
    return {language: list(map(dict, answers)) for language, answers in found.items()}


class SendingRules(unittest.TestCase):
    def test_a_queues_url_and_its_arn_are_the_same_address(self):
        expected = [case["arn"] for case in ADDRESSES]
        self.assertEqual(in_node(NODE_ARNS, ADDRESSES), expected)
        self.assertEqual(list(map(python_arn, ADDRESSES)), expected)

    def test_each_pause_has_the_length_of_its_case(self):
        for language, answers in all_pauses(PAUSES["cases"]).items():
            self.assertEqual(len(answers), len(PAUSES["cases"]), language)
            for case, found in zip(PAUSES["cases"], answers):
                with self.subTest(language=language, case=case["name"]):
                    expected = {place: it["pause"] for place, it in enumerate(case["failed"]) if it["pause"]}
                    self.assertEqual(found.keys(), expected.keys())
                    for place, (shortest, longest) in expected.items():
                        self.assertIn(found[place], range(shortest, longest + 1))

    def test_messages_that_failed_together_come_back_at_different_times(self):
        for language, [found] in all_pauses([{"failed": 50 * [{"wish": "later", "receives": 3}]}]).items():
            self.assertGreater(len(set(found.values())), 10, language)
