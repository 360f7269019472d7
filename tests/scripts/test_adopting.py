"""Runs the `add` commands that the pages in docs/adopting give to readers without inboxctl."""

import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PROGRAMS = {
    "typescript": ("npx --no-install lambda-inbox", ["node", str(ROOT / "packages/node/cli/main.js")]),
    "python": ("python -m lambda_inbox", [sys.executable, "-Bm", "lambda_inbox"]),
}
VARIABLES = {"PYTHONPATH": str(ROOT / "packages/python"), "INBOX_REPO": ROOT.as_uri()}


class Adopting(unittest.TestCase):
    def test_each_packages_command_prints_the_lines_and_writes_the_files_that_its_page_names(self) -> None:
        for language, (name, program) in PROGRAMS.items():
            with self.subTest(language), tempfile.TemporaryDirectory() as folder:
                page = (ROOT / f"docs/adopting/{language}.md").read_text()
                (arguments,) = re.findall(f"`{name} (add .*?)`", page.replace("SECONDS", "30"))
                printed = subprocess.check_output([*program, *arguments.split()], cwd=folder, env=os.environ | VARIABLES, text=True)
                for expected in "\n  FUNCTION:", "\n  QUEUE:", "[ReportBatchItemFailures]", "VerifyCommand:":
                    self.assertIn(expected, printed)
                (file,) = re.findall("`(inbox/.*?)`", page)
                self.assertTrue(Path(folder, file).is_file(), file)


if __name__ == "__main__":
    unittest.main()
