"""The examples' own tests, with vitest and pytest, and the guide that quotes them."""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from commands import PATHS
from support import MODULES, ROOT


class Examples(unittest.TestCase):
    def passes(self, example, *arguments):
        with tempfile.TemporaryDirectory() as folder:
            shutil.copytree(ROOT / "examples" / example, folder, dirs_exist_ok=True, ignore=shutil.ignore_patterns("node_modules"))
            modules = Path(folder, "node_modules")
            # A copy, because vitest takes a linked package for the project's own source.
            shutil.copytree(ROOT / "packages/node", modules / "lambda-inbox")
            for name in "@aws-sdk", "drizzle-orm", "pg", "vitest", "zod":
                (modules / name).symlink_to(Path(MODULES, name))
            # If a test did call AWS, it would reach nothing.
            aws = {"AWS_ENDPOINT_URL": "http://127.0.0.1:9", "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test"}
            variables = os.environ | PATHS | aws | {"AWS_EC2_METADATA_DISABLED": "true", "NO_COLOR": "1"}
            ran = subprocess.run(arguments, cwd=folder, env=variables, capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(ran.returncode, 0, ran.stdout + ran.stderr)
        self.assertIn("4 passed", ran.stdout)

    def test_the_orders_in_typescript_with_vitest(self):
        self.passes("orders-typescript", f"{MODULES}/.bin/vitest", "run")

    def test_the_orders_in_python_with_pytest(self):
        self.passes("orders-python", sys.executable, "-m", "pytest")

    def test_the_guide_shows_only_code_of_the_examples(self):
        guide = (ROOT / "docs/guide/testing.md").read_text()
        for language, file in ("ts", "orders-typescript/orders.test.ts"), ("python", "orders-python/test_orders.py"):
            snippets = re.findall(rf"(?s)```{language}\n(.*?)```", guide)
            self.assertTrue(snippets)
            for snippet in snippets:
                self.assertIn(snippet, (ROOT / "examples" / file).read_text())
