"""A template cannot import AWS's numbers from facts.rs, so we hold it against them."""

import math
import re
import unittest

from expanded import DATABASE, ROOT, refusals, source
from support import DATABASE_OUTPUTS, of_type, on_every_stack

FACTS = dict(re.findall(r"pub const (\w+): .* = (.*);", (ROOT / "crates/lambda-inbox-connect/src/facts.rs").read_text()))


def fact(name: str) -> int:
    """A number, a product of numbers, or so many seconds."""
    return math.prod(map(int, re.findall(r"\d[\d_]*", FACTS[name])))


def bounds(name: str) -> list[int]:
    return [int(end) for end in FACTS[name].split("..=")]


class Facts(unittest.TestCase):
    def test_parameters_end_at_the_limits_of_aws(self) -> None:
        parameters = source()["Parameters"]
        concurrency = parameters["MaximumConcurrency"]
        self.assertEqual([concurrency["MinValue"], concurrency["MaxValue"]], bounds("MAXIMUM_CONCURRENCY"))
        self.assertEqual(parameters["ProvisionedPollers"]["MaxValue"], bounds("MAXIMUM_POLLERS")[1])
        self.assertEqual(parameters["BatchSize"]["MaxValue"], fact("BATCH_MAX"))
        self.assertEqual(max(map(int, parameters["FunctionTimeout"]["AllowedValues"])), fact("TIMEOUT_MAX"))
        for more in (0, 1):
            fifo = {"SourceQueue": "fifo", "BatchSize": str(fact("BATCH_FIFO_MAX") + more)}
            self.assertEqual(len(refusals(DATABASE_OUTPUTS | fifo)), more)

    def test_each_visibility_timeout_is_as_long_as_aws_advises(self) -> None:
        tables = source()["Mappings"]
        for timeout, row in [*tables["ByTimeout"].items(), *tables["FifoByTimeout"].items()]:
            least = fact("TIMEOUTS_ADVISED") * int(timeout) + fact("WINDOW_MIN")
            self.assertIn(row["VisibilityTimeout"], range(least, fact("VISIBILITY_MAX") + 1))

    @on_every_stack
    def test_queues_take_what_the_outbox_sends_and_keep_dead_letters_longest(self, parameters: dict, found: dict) -> None:
        for queue in of_type(found, "AWS::SQS::Queue").values():
            self.assertEqual(queue["MaximumMessageSize"], fact("MESSAGE_BYTES_MAX"))
            is_standard_source = "RedrivePolicy" in queue and "FifoQueue" not in queue
            self.assertEqual(queue["MessageRetentionPeriod"], fact("RETENTION_DEFAULT" if is_standard_source else "RETENTION_MAX"))

    def test_the_database_stack_names_the_same_zones_and_date(self) -> None:
        parameters = str(source(DATABASE)["Parameters"])
        self.assertIn(FACTS["POSTGRES_14_SUPPORT_END"].strip('"'), parameters)
        for zone in FACTS["ZONES_WITHOUT_PROXY"].strip('"').split():
            self.assertIn(zone, parameters)
            self.assertIn(zone, (ROOT / "scripts/deploy").read_text())


if __name__ == "__main__":
    unittest.main()
