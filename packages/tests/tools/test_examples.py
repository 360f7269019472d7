"""The examples' own tests, with vitest and pytest, and those of the guide's snippets."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from support import MODULES, ROOT
from support.commands import PATHS
from support.redis_server import Server


class Examples(unittest.TestCase):
    def passes(self, example, count, *arguments, **more):
        with tempfile.TemporaryDirectory() as folder:
            # test_bulk.py runs guide/batches.
            shutil.copytree(ROOT / example, folder, dirs_exist_ok=True, ignore=shutil.ignore_patterns("node_modules", "batches"))
            modules = Path(folder, "node_modules")
            # A copy, because vitest takes a linked package for the project's own source.
            shutil.copytree(ROOT / "packages/node", modules / "lambda-inbox")
            for name in "@aws-lambda-powertools", "@aws-sdk", "@middy", "drizzle-orm", "ioredis", "knex", "pg", "vitest", "zod":
                (modules / name).symlink_to(Path(MODULES, name))
            # If a test did call AWS, it would reach nothing.
            aws = {"AWS_ENDPOINT_URL": "http://127.0.0.1:9", "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test"}
            variables = os.environ | PATHS | aws | more | {"AWS_EC2_METADATA_DISABLED": "true", "NO_COLOR": "1"}
            ran = subprocess.run(arguments, cwd=folder, env=variables, capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(ran.returncode, 0, ran.stdout + ran.stderr)
        self.assertIn(f"{count} passed", ran.stdout)

    def test_the_orders_in_typescript_with_vitest(self):
        self.passes("examples/orders-typescript", 4, f"{MODULES}/.bin/vitest", "run")

    def test_the_orders_in_python_with_pytest(self):
        self.passes("examples/orders-python", 4, sys.executable, "-m", "pytest", "--disable-plugin-autoload")

    def redis(self):
        server = Server()
        self.addCleanup(server.stop)
        return server.url

    def test_the_guides_snippets_in_typescript(self):
        self.passes("packages/tests/guide", 14, f"{MODULES}/.bin/vitest", "run", "--testTimeout=60000", REDIS_URL=self.redis())

    def test_the_guides_snippets_in_python(self):
        self.passes("packages/tests/guide", 18, sys.executable, "-m", "pytest", "--disable-plugin-autoload", REDIS_URL=self.redis())
