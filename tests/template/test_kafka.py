"""Follows the manual's recipes for Kafka in a generated project, and checks the result with cfn-lint."""

import json
import pathlib
import subprocess
import sys
import tempfile
import unittest

from expanded import ROOT
from printed_lines import merged
from samcli.yamlhelper import yaml_parse

sys.path.append(str(ROOT / "tests/manual"))

from marked import marked


class Kafka(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.template, self.alarms = self.generate("kafka")

    def generate(self, source: str) -> list[dict]:
        project = self.folder / source
        options = ["--tool", "sam", "--language", "python", "--source", source, "--from", ROOT]
        subprocess.run(["node", ROOT / "packages/node/cli/main.js", "init", project, *options], check=True, stdout=subprocess.DEVNULL)
        return [yaml_parse((project / name).read_text()) for name in ("template.yaml", "alarms.yaml")]

    def use_self_managed_brokers(self):
        parameters, resources = self.template["Parameters"], self.template["Resources"]
        del parameters["SourceArn"]
        parameters.update(yaml_parse(marked("kafka-parameters")))
        resources.update(yaml_parse(marked("kafka-mapping")))

        (policy,) = (policy for policy in resources["Consumer"]["Properties"]["Policies"] if "SourceArn" in str(policy))
        others = [statement for statement in policy["Statement"] if "SourceArn" not in str(statement)]
        policy["Statement"] = others + yaml_parse(marked("kafka-statements"))

        del self.alarms["Resources"]["GroupLagAlarm"]
        for name in "Cluster", "Group", "Topic":
            del self.alarms["Parameters"][name]
            del resources["Alarms"]["Properties"]["Parameters"][name]

    def add_provisioned_pollers(self):
        self.template = merged(self.template, {"Resources": yaml_parse(marked("kafka-pollers"))})
        _, stream_alarms = self.generate("kinesis")
        self.alarms["Parameters"]["Mapping"] = stream_alarms["Parameters"]["Mapping"]
        for name in "MappingStoppedAlarm", "DiscardedRecordsAlarm", "DroppedRecordsAlarm":
            self.alarms["Resources"][name] = stream_alarms["Resources"][name]

    def assert_valid(self):
        files = {self.folder / "kafka/template.yaml": self.template, self.folder / "kafka/alarms.yaml": self.alarms}
        for file, content in files.items():
            file.write_text(json.dumps(content, indent=2))
        linted = subprocess.run([ROOT / "scripts/tool", "cfn-lint", *files], capture_output=True, text=True, check=False)
        self.assertEqual(linted.returncode, 0, linted.stdout + linted.stderr)

        passed = set(self.template["Resources"]["Alarms"]["Properties"]["Parameters"])
        self.assertEqual(passed, set(self.alarms["Parameters"]))

    def test_self_managed_brokers(self):
        self.use_self_managed_brokers()
        self.assert_valid()

    def test_self_managed_brokers_with_a_starting_timestamp_and_provisioned_pollers(self):
        self.use_self_managed_brokers()
        self.template["Resources"]["Mapping"]["Properties"].update(yaml_parse(marked("kafka-timestamp")))
        self.add_provisioned_pollers()
        self.assert_valid()

    def test_msk_with_provisioned_pollers(self):
        self.add_provisioned_pollers()
        self.assert_valid()


if __name__ == "__main__":
    unittest.main()
