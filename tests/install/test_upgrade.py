"""Installs release 0.3.0 from git, moves the repository on to the last commit, and types the lines of docs/upgrading.md."""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from test_install import ROOT, TARGET, VERSION, install_lines

sys.path.append(str(ROOT / "tests/manual"))

from marked import marked

RELEASE = "3a115e83275391847c697aedcd7eabcd85bc7959"
LATEST = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=ROOT, text=True).strip()
HAS_RELEASE = subprocess.run(["git", "cat-file", "-e", RELEASE], cwd=ROOT, capture_output=True, check=False).returncode == 0
UPGRADE = dict(re.findall(r"^\| (\w+) \| `(.*)` \|$", marked("upgrade-commands"), re.MULTILINE))


def modules(package):
    return {file.relative_to(package) for file in package.rglob("*.py")}


class Upgrade(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        if not HAS_RELEASE:
            reason = "the upgrade tests need the commit of 0.3.0: run `git fetch --unshallow`"
            # Without --verbose, unittest only counts its skips.
            print(f"left out: {reason}", file=sys.stderr)
            raise unittest.SkipTest(reason)

    def setUp(self):
        folder = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, folder)
        self.repository, self.project = folder / "repository", folder / "payments"
        self.project.mkdir()
        self.type(f"git clone '{ROOT}' ../repository")
        self.publish(RELEASE)

    def type(self, lines):
        variables = os.environ | {"INBOX_REPO": self.repository.as_uri(), "CARGO_TARGET_DIR": str(TARGET)}
        ran = subprocess.run(["bash", "-ec", lines], cwd=self.project, env=variables, capture_output=True, text=True, check=False)
        self.assertEqual(ran.returncode, 0, ran.stdout + ran.stderr)
        return ran.stdout

    def publish(self, commit):
        self.type(f"git -C ../repository checkout -B main {commit}")

    def versions_of_our_crates(self):
        return set(re.findall(r'name = "lambda-inbox.*\nversion = "(.*)"', (self.project / "Cargo.lock").read_text()))

    def test_pip_gets_the_new_code_and_leaves_no_old_module(self):
        self.type(f"python3 -m venv .venv && .venv/bin/{install_lines('Python')[0]}")
        self.publish(LATEST)
        self.type(f".venv/bin/{UPGRADE['Python']}")
        self.assertEqual(self.type(".venv/bin/python -m lambda_inbox --version"), f"lambda-inbox {VERSION}\n")
        [installed] = self.project.glob(".venv/lib/*/site-packages/lambda_inbox")
        self.assertEqual(modules(installed), modules(self.repository / "packages/python/lambda_inbox"))

    def test_npm_gets_the_new_code(self):
        self.type(f"npm init -y && {install_lines('Node')[0]}")
        self.assertIn(RELEASE, (self.project / "package-lock.json").read_text())
        self.publish(LATEST)
        self.type(UPGRADE["Node"])
        self.assertEqual(self.type("npx --no-install lambda-inbox --version"), f"lambda-inbox {VERSION}\n")

    def test_a_rust_project_of_cargo_add_compiles(self):
        sample = "../repository/crates/inboxctl/sandbox"
        self.type(f"mkdir src && cp {sample}/main.rs src && cp {sample}/manifest.toml Cargo.toml && {install_lines('Rust')[0]}")
        self.assertRegex((self.project / "Cargo.toml").read_text(), r'lambda-inbox = .*version = "0\.3\.0"')
        self.compiles_after(f"""sed -i.old '/^lambda-inbox/s/"0.3.0"/"0.4"/' Cargo.toml && {UPGRADE["Rust"]}""")

    def test_a_rust_project_of_init_compiles(self):
        self.type(f'node ../repository/packages/node/cli/main.js init --language rust --from "$INBOX_REPO#{RELEASE}"')
        self.compiles_after(f"sed -i.old s/{RELEASE}/{LATEST}/ Cargo.toml && {UPGRADE['Rust']}")

    def compiles_after(self, upgrade):
        self.type("cargo generate-lockfile")
        self.assertEqual(self.versions_of_our_crates(), {"0.3.0"})
        self.publish(LATEST)
        self.type(upgrade)
        self.assertEqual(self.versions_of_our_crates(), {VERSION})
        self.type("cargo check --locked --all-targets")
