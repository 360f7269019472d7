"""Each alarm leads to its steps in the manual, and the deployment settings have descriptions."""

import json
import pathlib
import re
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
LIST = json.loads((ROOT / "deploy/alarms-and-rights.json").read_text())


class Guide(unittest.TestCase):
    def test_the_oldest_message_alarm_also_names_the_runbook_for_a_fifo_queue(self):
        (description,) = (alarm["description"] for alarm in LIST["alarms"] if alarm["name"] == "OldestMessage")
        heading = re.search('FIFO queue, start with "(.+?)"', description)[1]
        self.assertIn(f"# {heading}\n", (ROOT / "docs/guide/operating.md").read_text())

    def test_each_alarms_description_names_a_section_of_the_operators_page(self):
        """CDK, Terraform and generated projects take their descriptions from this list."""
        headings = re.findall(r"(?m)^#+ (.*)", (ROOT / "docs/guide/operating.md").read_text())
        descriptions = {it["name"]: it["description"] for it in LIST["alarms"]}
        descriptions |= {it["name"]: it["properties"]["AlarmDescription"] for it in LIST["brokerAlarms"]}
        for name, description in descriptions.items():
            with self.subTest(name):
                (heading,) = re.findall(r'See "([^"]+)" in lambda-inbox.s docs/guide/operating\.md', description)
                self.assertIn(heading, headings)
                # CloudWatch's limit.
                self.assertLessEqual(len(description), 1024)

    def test_each_cdk_prop_has_a_doc_comment(self):
        types = (ROOT / "packages/node/cdk/index.d.ts").read_text()
        props = re.findall(r"(.*)\n  readonly (\w+)", types)
        self.assertTrue(props)
        self.assertEqual([name for line_above, name in props if not line_above.endswith("*/")], [])

    def test_each_terraform_variable_and_output_has_a_description(self):
        for file in ("variables.tf", "outputs.tf"):
            text = (ROOT / "deploy/terraform" / file).read_text()
            blocks = re.findall(r'(?ms)^(?:variable|output) "(\w+)" \{(.*?)^\}', text)
            self.assertTrue(blocks)
            self.assertEqual([name for name, body in blocks if not re.search(r'\n  description += ("\w|<<)', body)], [], file)


if __name__ == "__main__":
    unittest.main()
