"""scripts/quickstart, without a compiler. tests/install types the README's whole quickstart."""

import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
README = (ROOT / "README.md").read_text()


class Quickstart(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.folder)

    def test_the_readme_generates_a_rust_project_from_the_clones_commit_that_needs_no_inboxctl_for_its_tests(self) -> None:
        address, script = re.findall(r"(?m)^(?:export INBOX_REPO|quickstart)=.*", README)
        [(init, stack_test)] = re.findall(r"\| Rust \| `(.*)` \| `(.*)` \|", README)
        printed = subprocess.check_output(["bash", "-ec", f"{address}; cd '{self.folder}'; {script}; {init}"], cwd=ROOT, text=True)
        self.assertIn(stack_test, printed)
        self.assertNotIn("inboxctl", printed.partition(stack_test)[0])
        self.assertRegex((self.folder / "payments/Cargo.toml").read_text(), 'git = "file://.*", rev = "[0-9a-f]{40}"')

    def test_an_unknown_option_starts_nothing(self) -> None:
        ran = subprocess.run([ROOT / "scripts/quickstart", "sandbox", "--halt"], cwd=self.folder, capture_output=True, check=False)
        self.assertEqual((ran.returncode, list(self.folder.iterdir())), (2, []))
