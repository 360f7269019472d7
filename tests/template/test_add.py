"""The block that the packages' `add` prints must pass the linter of `sam validate --lint`."""

import pathlib
import subprocess
import tempfile
import unittest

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


if __name__ == "__main__":
    unittest.main()
