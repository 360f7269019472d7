"""A stack of release 0.1.3 keeps its resources. CloudFormation replaces a resource whose logical id changes."""

import json
import unittest

from premises import HERE, TSC, new_folder, run

# Without policies and permissions, which hold no state.
IDS = json.loads((HERE / "stack_ids.json").read_bytes())


class Construct(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = new_folder("stack.cts")
        # The package may be a link, and its types must find those of CDK.
        run(folder, *TSC, "--preserveSymlinks", "stack.cts")
        run(folder, "node", "stack.cjs", CDK_VALIDATION="false")
        cls.resources = json.loads((folder / "resources.json").read_bytes())

    def properties(self, kind):
        return [self.resources[name].get("Properties", {}) for name in IDS[kind]]

    def test_each_logical_id_stays(self):
        lost = [name for kind, names in IDS.items() for name in names if self.resources.get(name, {}).get("Type") != kind]
        self.assertEqual(lost, [])

    def test_no_new_name_or_key_replaces_what_has_data(self):
        [table] = self.properties("AWS::DynamoDB::Table")
        self.assertEqual((table.get("TableName"), table["KeySchema"]), (None, [{"AttributeName": "id", "KeyType": "HASH"}]))
        self.assertEqual({it.get("BucketName") for it in self.properties("AWS::S3::Bucket")}, {None})

    def test_the_mapping_has_its_options_and_reads_the_response(self):
        [mapping] = [it for it in self.properties("AWS::Lambda::EventSourceMapping") if it.get("BatchSize") == 5]
        self.assertEqual(mapping["ScalingConfig"]["MaximumConcurrency"], 4)
        self.assertIn("ReportBatchItemFailures", mapping["FunctionResponseTypes"])
