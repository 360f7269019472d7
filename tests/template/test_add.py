"""The block that the packages' `add` prints must pass the linter of `sam validate --lint`, and give the alarms their periods."""

import pathlib
import re
import subprocess
import tempfile
import unittest

from blocked_group import assert_detects_a_blocked_group
from expanded import resources
from printed_lines import add_printed_lines

ROOT = pathlib.Path(__file__).resolve().parents[2]
EXISTING = (ROOT / "tests/template/existing/template.yaml").read_text().replace("RUNTIME", "nodejs24.x")


class Add(unittest.TestCase):
    def test_the_merged_template_and_the_written_files_pass_the_linter(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        options = ["--function", "Orders", "--queue", "OrdersQueue", "--publish-to", "ReceiptsQueue", "--from", ROOT]
        printed = subprocess.check_output(["node", ROOT / "packages/node/cli/main.js", "add", "orders", *options], cwd=folder, text=True)
        (folder / "template.yaml").write_text(EXISTING)
        add_printed_lines(folder / "template.yaml", printed.replace("YOUR_SQS_EVENT", "Messages"))
        files = [folder / name for name in ("template.yaml", "inbox/inbox.yaml", "inbox/alarms.yaml")]
        linted = subprocess.run([ROOT / "scripts/tool", "cfn-lint", *files], capture_output=True, text=True, check=False)
        self.assertEqual(linted.returncode, 0, linted.stdout + linted.stderr)

    def test_a_blocked_fifo_group_fires_an_alarm(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        command = ["node", ROOT / "packages/node/cli/main.js", "add", "orders", "--timeout", "30", "--from", ROOT, "--fifo"]
        periods = dict(re.findall(r"(EvaluationPeriods): (\d+)", subprocess.check_output(command, cwd=folder, text=True)))
        names = dict.fromkeys(["TopicArn", "ConsumerName", "Queue", "DeadLetters", "Consumer", "Prune"], "none")
        alarm = resources(names | periods, str(folder / "inbox/alarms.yaml"))["FailuresAlarm"]["Properties"]
        alarm["EvaluationPeriods"] = int(alarm["EvaluationPeriods"])
        assert_detects_a_blocked_group(self, alarm, visibility=360, duration=30)


if __name__ == "__main__":
    unittest.main()
