"""People who use types see their mistakes before anything runs."""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

from support import MODULES, ROOT, TESTS

STRICTEST = """--strict --exactOptionalPropertyTypes --noUncheckedIndexedAccess --noImplicitOverride
    --noImplicitReturns --noUnusedLocals --noUnusedParameters --isolatedModules"""


class Types(unittest.TestCase):
    def compiles(self, options, programs, kind="commonjs"):
        with tempfile.TemporaryDirectory() as folder:
            # It looks for packages beside the source.
            (pathlib.Path(folder) / "node_modules").symlink_to(MODULES)
            (pathlib.Path(folder) / "package.json").write_text(f'{{"type": "{kind}"}}')
            copies = [shutil.copy(program, folder) for program in programs]
            result = subprocess.run(
                [f"{MODULES}/.bin/tsc", "--noEmit", "--target", "es2022", "--types", "node", "--preserveSymlinks", *options.split(), *copies],
                cwd=folder,
                capture_output=True,
                text=True,
                check=False,
            )
        self.assertEqual(result.returncode, 0, result.stdout)

    def test_typescript_accepts_handlers_and_wrappers_and_refuses_an_unknown_option(self):
        self.compiles("--strict --skipLibCheck --module nodenext", [TESTS / "types" / name for name in ("sample.ts", "wrappers.ts")])

    def test_the_strictest_typescript_knows_each_clients_transaction_and_refuses_wrong_uses(self):
        programs = [*(TESTS / "types").glob("*.ts"), *(ROOT / "examples/orders-typescript" / name for name in ("orders.ts", "schema.ts"))]
        programs += (ROOT / "examples/several-databases").glob("*.ts")
        programs += [TESTS / "recipes/node/payments.ts", *(ROOT / "examples/recipes/calls/typescript").glob("*.ts")]
        programs += [*(TESTS / "guide").glob("*.ts"), ROOT / "examples/orders-typescript/orders.test.ts"]
        self.compiles(f"{STRICTEST} --skipLibCheck --module preserve --moduleResolution bundler", programs, "module")

    def test_the_packages_own_types_are_right_and_need_no_other_package(self):
        with tempfile.TemporaryDirectory() as folder:
            shutil.copytree(ROOT / "packages/node", f"{folder}/node_modules/lambda-inbox")
            imports = (f"export * as {name} from 'lambda-inbox{path}';" for name, path in zip("abcdef", ["", "/connect", "/dynamodb", "/functions", "/migrate", "/testing"]))
            pathlib.Path(folder, "all.mts").write_text("".join(imports))
            arguments = [f"{MODULES}/.bin/tsc", "--noEmit", "--module", "nodenext", *STRICTEST.split(), "all.mts"]
            result = subprocess.run(arguments, cwd=folder, capture_output=True, text=True, check=False)
        self.assertEqual(result.returncode, 0, result.stdout)

    def test_mypy_accepts_handlers_and_refuses_wrong_calls(self):
        programs = [*(TESTS / "types").glob("*.py"), ROOT / "examples/orders-python/orders.py", *(ROOT / "examples/several-databases").glob("*.py")]
        programs += (ROOT / "examples/recipes/calls/python").glob("*.py")
        # boto3 has no types.
        options = ["--strict", "--disable-error-code=import-untyped", "--follow-imports=silent", f"--cache-dir={MODULES}/../../mypy"]
        result = subprocess.run(
            [sys.executable, "-m", "mypy", *options, *programs],
            cwd=TESTS,
            env=os.environ | {"MYPYPATH": str(ROOT / "packages/python")},
            capture_output=True,
            text=True,
            check=False,
        )
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
