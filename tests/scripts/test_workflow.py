"""The short .ci/run divides the tests between its steps, and the workflow divides the steps between its jobs."""

import re
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


class Workflow(unittest.TestCase):
    def test_the_jobs_have_every_step_of_the_short_run(self):
        [short] = re.findall(r"^short=\((.*)\)$", (ROOT / ".ci/run").read_text(), re.MULTILINE)
        jobs = re.findall(r"\{ name: .*, steps: (.*) \}", (ROOT / ".github/workflows/ci.yml").read_text())
        self.assertEqual(set(" ".join(jobs).split()), set(short.split()))

    def test_other_tests_has_every_module_that_make_test_cannot_run_whole(self):
        [profile] = re.findall(
            r'^\[profile.other-tests]\n.*?"""(.*?)"""', (ROOT / ".config/nextest.toml").read_text(), re.MULTILINE | re.DOTALL
        )
        selected = "|".join(re.findall(r"\| test\(/(.*)/\)", profile))
        modules = [
            *incomplete_modules(ROOT / "crates/lambda-inbox/tests/behaviour"),
            *incomplete_modules(ROOT / "crates/lambda-inbox-store/tests/store"),
        ]
        self.assertIn("keys::edi::", modules)
        self.assertEqual([module for module in modules if not re.match(selected, module)], [], "add these to .config/nextest.toml")


def incomplete_modules(folder):
    """The modules that depend on a Cargo feature, or on a program that CI's `make test` may lack."""
    for file in folder.rglob("*.rs"):
        module = "".join(f"{part}::" for part in file.relative_to(folder).with_suffix("").parts if part not in ("main", "mod"))
        source = file.read_text(encoding="utf-8")
        for child in re.findall(r'cfg!?\(.*feature = .*\n(?:mod (\w+);)?|is_left_out\("(?!pgbouncer|ps"|redis)', source):
            yield f"{module}{child}::" if child else module
