"""People who use types see their mistakes before anything runs."""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

from support import HERE, MODULES, ROOT


class Types(unittest.TestCase):
    def test_typescript_accepts_handlers_and_wrappers_and_refuses_an_unknown_option(self):
        with tempfile.TemporaryDirectory() as folder:
            # It looks for packages beside the source.
            (pathlib.Path(folder) / "node_modules").symlink_to(MODULES)
            programs = [shutil.copy(program, folder) for program in (HERE / "types").glob("*.ts")]
            options = ["--noEmit", "--strict", "--skipLibCheck", "--module", "nodenext", "--target", "es2022"]
            result = subprocess.run(
                [f"{MODULES}/.bin/tsc", *options, "--preserveSymlinks", *programs],
                cwd=folder,
                capture_output=True,
                text=True,
                check=False,
            )
        self.assertEqual(result.returncode, 0, result.stdout)

    def test_mypy_accepts_a_handler(self):
        result = subprocess.run(
            [sys.executable, "-m", "mypy", "--strict", "--cache-dir", os.devnull, "--follow-imports=silent", "types/sample.py"],
            cwd=HERE,
            env=os.environ | {"MYPYPATH": str(ROOT / "packages/python")},
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)


if __name__ == "__main__":
    unittest.main()
