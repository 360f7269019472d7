"""Checks the tutorial's steps without running them. tests/deploy/test_roads.py runs them, which takes minutes."""

import sys
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tests/manual"))

from tutorial import steps_of

PAGE = "tutorial.md"
LANGUAGES = ("rust", "typescript", "python")


class Tutorial(unittest.TestCase):
    def test_each_language_has_every_step(self) -> None:
        for language in LANGUAGES:
            with self.subTest(language):
                steps = steps_of(PAGE, language, "[1-5]")
                self.assertEqual(["passed" in step.output for step in steps], [False, False, True, False])
                self.assertEqual([step.output for step in steps_of(PAGE, language, "[6-8]")], ["", "", "", "duplicate skipped"])
                self.assertEqual(len(steps_of(PAGE, language, "Clean up")), 2)


if __name__ == "__main__":
    unittest.main()
