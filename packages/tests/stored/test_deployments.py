"""An upgrade keeps a deployment's resources. CloudFormation and Terraform replace a resource, such as a key table, if its ID changes."""

import json
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from support import MODULES, ROOT

HERE = Path(__file__).parent
# Without policies and permissions, which hold no state.
LOGICAL_IDS = json.loads((HERE / "stack_ids.json").read_bytes())
ADDRESSES = json.loads((HERE / "module_addresses.json").read_bytes())
# The package is a link, and its types must find those of CDK.
TSC = [f"{MODULES}/.bin/tsc", *"--strict --skipLibCheck --preserveSymlinks --module nodenext --target es2022 --types node".split()]
OFFLINE = {"AWS_EC2_METADATA_DISABLED": "true", "CDK_DISABLE_CLI_TELEMETRY": "true", "CDK_VALIDATION": "false"}


class Construct(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = Path(tempfile.mkdtemp())
        cls.addClassCleanup(shutil.rmtree, folder)
        (folder / "node_modules").symlink_to(MODULES)
        shutil.copy(HERE / "stack.cts", folder)
        variables = OFFLINE | {"PATH": os.environ["PATH"], "NODE_PATH": MODULES}
        for arguments in [*TSC, "stack.cts"], ["node", "stack.cjs"]:
            ran = subprocess.run(arguments, cwd=folder, env=variables, capture_output=True, text=True, check=False)
            assert ran.returncode == 0, ran.stdout + ran.stderr
        cls.resources = json.loads((folder / "resources.json").read_bytes())

    def properties(self, kind):
        return [self.resources[name].get("Properties", {}) for name in LOGICAL_IDS[kind]]

    def test_each_logical_id_stays(self):
        lost = [name for kind, names in LOGICAL_IDS.items() for name in names if self.resources.get(name, {}).get("Type") != kind]
        self.assertEqual(lost, [])

    def test_no_new_name_or_key_replaces_a_resource_that_has_data(self):
        [table] = self.properties("AWS::DynamoDB::Table")
        self.assertEqual((table.get("TableName"), table["KeySchema"]), (None, [{"AttributeName": "id", "KeyType": "HASH"}]))
        self.assertEqual({it.get("BucketName") for it in self.properties("AWS::S3::Bucket")}, {None})

    def test_the_mapping_has_its_options_and_reads_the_response(self):
        [mapping] = [it for it in self.properties("AWS::Lambda::EventSourceMapping") if it.get("BatchSize") == 5]
        self.assertEqual(mapping["ScalingConfig"]["MaximumConcurrency"], 4)
        self.assertIn("ReportBatchItemFailures", mapping["FunctionResponseTypes"])


def addresses(folder):
    """The addresses of a module's resources, and those that a `moved` block takes care of. Reading the text needs no provider."""
    text = "\n".join(file.read_text(encoding="utf-8") for file in sorted(folder.glob("*.tf")))
    found = {".".join(it) for it in re.findall(r'(?m)^resource "(\w+)" "(\w+)"', text)}
    for name, source in re.findall(r'(?ms)^module "(\w+)" \{.*?\bsource\s*=\s*"(.*?)"', text):
        found |= {f"module.{name}.{it}" for it in addresses(folder / source)}
    for move in re.findall(r"(?m)^moved \{\s*from\s*=\s*(\S+)\s*to\s*=\s*(\S+)", text):
        old, new = (re.sub(r"\[.*?\]", "", it) for it in move)
        found |= {old + it.removeprefix(new) for it in found if f"{it}.".startswith(f"{new}.")}
    return found


class TerraformModule(unittest.TestCase):
    def test_each_resource_keeps_its_address_or_is_moved(self):
        self.assertEqual(set(ADDRESSES) - addresses(ROOT / "deploy/terraform"), set())
