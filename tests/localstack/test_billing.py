"""Copies examples/billing out of the last commit with its README's commands, and runs the copy's tests."""

import os
import subprocess
import sys
import unittest

from project import ROOT, TARGET, temporary_folder

sys.path.append(str(ROOT / "tests/manual"))

from marked import marked


class Billing(unittest.TestCase):
    def test_a_copy_passes_its_tests_and_its_stack_test(self):
        folder = temporary_folder(self.addCleanup)
        subprocess.run(["git", "clone", "--quiet", ROOT, folder / "clone"], check=True)
        path = f"{os.environ['PATH']}{os.pathsep}{TARGET}/localstack/venv/bin"
        variables = os.environ | {"PATH": path, "CARGO_TARGET_DIR": str(TARGET / "stack-billing"), "NO_COLOR": "1"}

        def run(commands, cwd):
            streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
            ended = subprocess.run(["bash", "-ec", commands], cwd=folder / cwd, env=variables, check=False, **streams)
            self.assertEqual(ended.returncode, 0, ended.stdout[-5000:])
            return ended.stdout

        run(marked("billing-copy"), "clone")
        self.assertRegex(run("cargo test", "billing"), r"the_books_agree\w+ \.\.\. ok")
        self.assertIn("1 passed", run("cargo test-stack", "billing"))
        # The stand-in uses HTTP, but a real provider needs TLS.
        self.assertIn("rustls", run("cargo tree --package reqwest --depth 1", "billing"))
