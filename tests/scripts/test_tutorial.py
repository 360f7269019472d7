"""Checks the tutorial's steps without running them. tests/deploy/test_roads.py runs them, which takes minutes."""

import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tests/manual"))

from tutorial import Commands, Edit, steps_of

PAGE = "tutorial.md"
LANGUAGES = ("rust", "typescript", "python")


class Tutorial(unittest.TestCase):
    def test_each_language_has_every_step(self) -> None:
        for language in LANGUAGES:
            with self.subTest(language):
                steps = steps_of(PAGE, language, "[1-5]")
                self.assertEqual([type(step) for step in steps], [Commands, Commands, Edit, Edit, Edit, Commands, Commands])
                self.assertEqual(["passed" in step.output for step in steps if isinstance(step, Commands)], [False, True, True, False])
                self.assertEqual([step.output for step in steps_of(PAGE, language, "[6-8]")], ["", "", "", "duplicate skipped"])
                self.assertEqual(len(steps_of(PAGE, language, "Clean up")), 2)

    def test_the_edits_fit_the_files_of_a_generated_project(self) -> None:
        for language in LANGUAGES:
            with self.subTest(language), tempfile.TemporaryDirectory() as folder:
                init = [sys.executable, "-Bm", "lambda_inbox", "init", "--name", "payments", "--language", language, "--from", ROOT]
                variables = os.environ | {"PYTHONPATH": str(ROOT / "packages/python")}
                subprocess.run(init, cwd=folder, env=variables, check=True, capture_output=True)
                for step in steps_of(PAGE, language, r"\d"):
                    if isinstance(step, Edit):
                        self.assertEqual(Path(folder, step.file).exists(), step.mode != "x", step.file)


if __name__ == "__main__":
    unittest.main()
