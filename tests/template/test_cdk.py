"""The CDK construct and its example: what they synthesise has the settings on which the promise depends."""

import functools
import json
import os
import pathlib
import re
import subprocess
import tempfile
import unittest

from against_the_list import differences

ROOT = pathlib.Path(__file__).resolve().parents[2]
TARGET = pathlib.Path(os.environ.get("CARGO_TARGET_DIR") or ROOT / "target").resolve()


@functools.cache
def variables() -> dict:
    """Installs the example's packages outside of the sources, where they are kept for the next time."""
    folder = TARGET / "cdk"
    subprocess.run([ROOT / "scripts/dev/npm-ci", ROOT / "tests/template", folder], check=True)
    link = folder / "node_modules/lambda-inbox"
    link.unlink(missing_ok=True)
    link.symlink_to(ROOT / "packages/node")
    # CDK's own linter of templates is slow. The tests in tests/deploy run it.
    return os.environ | {"NODE_PATH": str(folder / "node_modules"), "CDK_VALIDATION": "false"}


class Construct(unittest.TestCase):
    def test_it_fits_the_functions_and_sources_that_teams_have(self):
        tests = pathlib.Path(__file__).with_name("cdk.test.js")
        ran = subprocess.run(["node", tests], env=variables(), capture_output=True, text=True, check=False)
        self.assertEqual(ran.returncode, 0, ran.stdout + ran.stderr)


class Example(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        with tempfile.TemporaryDirectory() as name:
            folder = pathlib.Path(name)
            (folder / "payments.zip").write_bytes(b"payments")
            places = {"LAMBDA_INBOX_FUNCTIONS": name, "CDK_OUTDIR": str(folder / "out")}
            subprocess.run(["node", ROOT / "examples/cdk/app.js"], env=variables() | places, check=True)
            cls.resources = json.loads((folder / "out/payments.template.json").read_text())["Resources"]

    def of_type(self, kind):
        return [it for it in self.resources.values() if it["Type"] == kind]

    def test_it_names_the_versions_that_are_tested(self):
        tested, named = (json.loads((ROOT / it / "package.json").read_text())["dependencies"] for it in ("tests/template", "examples/cdk"))
        self.assertEqual(tested, {name: version for name, version in named.items() if name not in ("aws-cdk", "lambda-inbox")})

    def test_only_its_dlq_denies_the_consoles_redrive(self):
        policies = [it["Properties"] for it in self.of_type("AWS::SQS::QueuePolicy")]
        (policy,) = (it for it in policies if "sqs:StartMessageMoveTask" in str(it))
        self.assertRegex(policy["Queues"][0]["Ref"], "^DeadLetters")
        self.assertEqual({it["Effect"] for it in policy["PolicyDocument"]["Statement"]}, {"Deny"})

    def test_lambda_reads_the_response_and_waits_for_the_tables(self):
        (mapping,) = self.of_type("AWS::Lambda::EventSourceMapping")
        self.assertEqual(mapping["Properties"]["FunctionResponseTypes"], ["ReportBatchItemFailures"])
        self.assertIn("Custom::LambdaInboxTables", [self.resources[it]["Type"] for it in mapping["DependsOn"]])

    def test_it_has_the_list_with_longer_alarms_for_its_growing_pauses(self):
        found = differences(self.resources, "sqs", also=["network", "iamLogin", "retryPause"])
        self.assertEqual(sorted(found), ["Failures: DatapointsToAlarm is 2, not 3", "Failures: EvaluationPeriods is 6, not 3"])

    def test_messages_survive_an_outage_of_an_hour_and_the_stack(self):
        queues = self.of_type("AWS::SQS::Queue")
        self.assertEqual({queue["DeletionPolicy"] for queue in queues}, {"Retain"})
        (queue,) = (it["Properties"] for it in queues if "RedrivePolicy" in it["Properties"])
        self.assertGreaterEqual((queue["RedrivePolicy"]["maxReceiveCount"] - 1) * queue["VisibilityTimeout"], 3600)

    def test_both_queues_take_the_largest_message(self):
        self.assertEqual([it["Properties"].get("MaximumMessageSize") for it in self.of_type("AWS::SQS::Queue")], [2**20] * 2)

    def test_lambda_does_not_repeat_a_scheduled_run(self):
        limits = [it["Properties"] for it in self.of_type("AWS::Lambda::EventInvokeConfig")]
        self.assertEqual({(it["MaximumEventAgeInSeconds"], it["MaximumRetryAttempts"]) for it in limits}, {(3600, 0)})

    def test_every_variable_is_one_that_the_functions_know(self):
        known = (ROOT / "crates/lambda-inbox-connect/src").rglob("*.rs")
        known = set(re.findall(r'"(LAMBDA_INBOX_[A-Z_]+)"', "".join(path.read_text() for path in known)))
        for function in self.of_type("AWS::Lambda::Function"):
            variables = function["Properties"].get("Environment", {}).get("Variables", {})
            self.assertLessEqual({name for name in variables if name.startswith("LAMBDA_INBOX_")}, known)


if __name__ == "__main__":
    unittest.main()
