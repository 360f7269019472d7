"""The generated files that need no compiler: the version, the copies, and the alarms, bundle and sample template of `init`."""

import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CHECKS = ["version", "copies --check", "sam-alarms --check", "bundle-init --check", "sample-template --check"]


def run(root, line):
    return subprocess.run(f"scripts/dev/{line}".split(), cwd=root, capture_output=True, text=True, check=False)


class Checkout(unittest.TestCase):
    def test_no_file_is_stale(self):
        for check in CHECKS:
            ran = run(ROOT, check)
            self.assertEqual(ran.returncode, 0, ran.stderr)


class Copy(unittest.TestCase):
    def setUp(self):
        self.root = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.root)
        for name in subprocess.check_output(["git", "ls-files", ":!tests", ":!crates/*.rs"], cwd=ROOT, text=True).splitlines():
            if (ROOT / name).is_file():
                (self.root / name).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(ROOT / name, self.root / name)
        self.version = self.passes("version").strip()

    def passes(self, line):
        ran = run(self.root, line)
        self.assertEqual(ran.returncode, 0, ran.stderr)
        return ran.stdout

    def fails(self, line, pattern):
        ran = run(self.root, line)
        self.assertEqual(ran.returncode, 1, line)
        self.assertRegex(ran.stderr, pattern)

    def replace(self, name, old, new):
        file = self.root / name
        file.write_text(file.read_text().replace(old, new))

    def test_a_version_goes_from_one_line_into_each_manifest_and_command(self):
        self.replace("Cargo.toml", f'\nversion = "{self.version}"', '\nversion = "0.1.987"')
        self.fails("version", "make generate")
        self.passes("version --write")
        self.fails("version", "CHANGELOG.md needs the section")
        self.replace("CHANGELOG.md", f"## {self.version}", "## 0.1.987")
        self.passes("version v0.1.987")
        self.fails("bundle-init --check", "make generate")

        for name in "package.json", "packages/python/pyproject.toml", "Cargo.lock":
            self.assertIn('"0.1.987"', (self.root / name).read_text(), name)
        for crate in "store", "connect":
            self.assertIn(f'lambda-inbox-{crate} = {{ version = "=0.1.987"', (self.root / "Cargo.toml").read_text())
        for program in ["node", "../node/cli/main.js"], [sys.executable, "-m", "lambda_inbox"]:
            long, short, usage = (
                subprocess.check_output([*program, flag], cwd=self.root / "packages/python", text=True)
                for flag in ("--version", "-V", "--help")
            )
            self.assertEqual({long, short}, {"lambda-inbox 0.1.987\n"})
            self.assertIn("--version", usage)

    def test_a_changed_or_missing_file_is_named_and_written_again(self):
        for script, name in [
            ("copies", "crates/inboxctl/sandbox/sandbox.sh"),
            ("copies", "crates/lambda-inbox-edi/LICENSE-MIT"),
            ("copies", "packages/node/functions/consumer-role.json"),
            ("copies", "deploy/terraform/alarms-and-rights.json"),
            ("sam-alarms", "crates/inboxctl/init/sam/alarms.yaml.in"),
            ("bundle-init", "packages/python/lambda_inbox/_cli/init/templates.json"),
            ("sample-template", "deploy/generated-project.yaml"),
            ("sample-template", "examples/billing/localstack.sh"),
        ]:
            self.replace(name, "e", "a")
            self.fails(f"{script} --check", f"{name} .*make generate")
            (self.root / name).unlink()
            self.fails(f"{script} --check", f"{name} .*make generate")
            self.passes(script)
            self.assertEqual((self.root / name).read_bytes(), (ROOT / name).read_bytes())
