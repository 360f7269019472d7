"""What `make demo` and `make test` check and install before they compile, on a PATH that lacks some programs."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PYTHON = os.path.realpath(sys.executable)


class Prerequisites(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.bin = self.folder / "bin"
        self.bin.mkdir()
        for name in "bash cc cut dirname git id make mkdir openssl ps rm sed sort".split():
            (self.bin / name).symlink_to(shutil.which(name))
        (self.bin / "python3").symlink_to(PYTHON)
        self.replace("rustc", "echo rustc 1.200.0")

    def replace(self, name, script):
        (self.bin / name).unlink(missing_ok=True)
        (self.bin / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.bin / name).chmod(0o755)

    def type(self, *command):
        variables = {"PATH": str(self.bin), "CARGO_TARGET_DIR": str(self.folder), "PIP_NO_INDEX": "1"}
        return subprocess.run(command, cwd=ROOT, env=variables, capture_output=True, text=True, check=False)

    def test_nothing_is_printed_if_nothing_is_missing(self):
        ran = self.type("scripts/dev/prerequisites", "test")
        self.assertEqual((ran.returncode, ran.stderr), (0, ""))

    def test_one_command_installs_all_that_a_target_needs(self):
        for name in "cc", "python3", "ps":
            (self.bin / name).unlink()
        for name, script in {"rustc": "echo rustc 1.63.0", "rustup": "", "npm": "", "apt-get": "", "cargo": "echo compiling"}.items():
            self.replace(name, script)
        for target, packages in {"demo": "build-essential", "test": "build-essential python3-venv procps"}.items():
            ran = self.type("make", target)
            self.assertEqual((ran.returncode, ran.stdout), (2, ""))
            self.assertIn(f"apt-get install -y {packages} && rustup update", ran.stderr)

    def test_another_python_is_used_if_the_default_is_unsuitable(self):
        self.replace("python3", "exit 1")
        self.assertIn("python3-venv", self.type("scripts/dev/python").stderr)
        (self.bin / "python3.12").symlink_to(PYTHON)
        self.assertEqual(self.type("scripts/dev/python").stdout.strip(), PYTHON)

    def test_a_failed_install_shows_its_error_and_another_pythons_environment_is_replaced(self):
        tools = self.folder / "tools"
        for name in "bin", "lib/python3.8", "emulator":
            (tools / name).mkdir(parents=True)
        (tools / "pyvenv.cfg").write_text(f"home = {Path(PYTHON).parent}\ninclude-system-site-packages = false\n")
        (tools / "bin/python3").symlink_to(PYTHON)
        for name in "pip", "typos":
            (tools / "bin" / name).touch(0o755)
        self.assertIn("No matching distribution found for typos", self.type("scripts/tool", "typos").stderr)
        self.assertEqual([name for name in ("bin/typos", "lib/python3.8", "emulator") if (tools / name).exists()], ["emulator"])
