"""What release 0.1.8 added to lambda-inbox-localstack. If a test fails, fix the product: see released/README.md.

It runs on the Python of the tool's virtual environment.
"""

import json
import shutil
import sys
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent
# The helpers of an earlier release never change either.
sys.path.append(str(HERE.parents[2] / "0.1.7/packages/localstack"))

from test_bakery_stack import WithProject


class WithFerry(WithProject):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(HERE / "test_data", self.folder, dirs_exist_ok=True)


class Options(WithFerry):
    """These tests don't start LocalStack."""

    def test_the_default_template_can_be_yml_or_json(self):
        self.assertIn("QueueArn", self.tool("true", code=3))
        (self.folder / "template.yml").unlink()
        template = {"Parameters": {"Harbour": {"Type": "String"}}, "Resources": {"Queue": {"Type": "AWS::SQS::Queue"}}}
        (self.folder / "template.json").write_text(json.dumps(template))
        self.assertIn("Harbour", self.tool("true", code=3))

    def test_an_invalid_region_exits_with_2(self):
        self.tool("--region", "the moon", "true", code=2)


class Stack(WithFerry):
    def test_a_stack_in_another_region_uses_what_an_earlier_stack_owns(self):
        parameters = ["--parameter", "QueueArn={TicketsArn}", "--parameter", "Route=north"]
        self.tool("--before", "before.yaml", "--region", "us-west-2", *parameters, sys.executable, "on_the_stack.py", code=7)
