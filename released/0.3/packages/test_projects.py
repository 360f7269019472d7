"""The code that `init` of release 0.1.3 wrote, in test_data, runs on today's packages. What `init` writes today may differ."""

import shutil
import sys
import unittest

from premises import HERE, MODULES, WithDatabase, command_of, new_folder, record, run

# As the projects' templates set them.
PRUNE = {"LAMBDA_INBOX_PRUNE_CONSUMERS": "payments", "LAMBDA_INBOX_RETENTION": "28d", "LAMBDA_INBOX_SOURCE_RETENTION": "18d"}


def project(language):
    return shutil.copytree(HERE / "test_data" / language, new_folder(), dirs_exist_ok=True)


class Projects(WithDatabase):
    def test_the_project_in_typescript_passes_its_tests_and_its_bundles_run(self):
        folder = project("typescript")
        run(folder, MODULES / ".bin/tsc")
        patient = ["--testTimeout=300000", "--hookTimeout=300000"]
        run(folder, MODULES / ".bin/vitest", "run", "src", "--no-cache", *patient, DATABASE_URL=self.url)
        build = "src/handler.ts src/operations.ts --bundle --platform=node --external:@aws-sdk/* --loader:.sql=text --outdir=dist"
        run(folder, MODULES / ".bin/esbuild", *build.split())
        self.deploy(folder / "dist/operations.js", folder / "dist/handler.js")

    def test_the_project_in_python_passes_its_tests_and_runs(self):
        folder = project("python")
        run(folder, sys.executable, "-m", "pytest", DATABASE_URL=self.url, PYTEST_DISABLE_PLUGIN_AUTOLOAD="1")
        self.deploy(folder / "src/operations.py", folder / "src/handler.py")

    def deploy(self, operations, handler):
        self.start(operations).invoke("migrate", {})
        payment = {"id": "p-1", "account": "ann", "amount": 30}
        function = self.start(handler)
        for copy in "m-1", "m-2":
            function.deliver("handler", record(copy, payment), record("misfit", {"id": "p-2"}), retried=("misfit",))
        self.assertEqual(self.column("SELECT amount FROM payment"), [30])
        self.make_old("p-1")
        self.assert_has(self.start(operations, **PRUNE).invoke("prune", {}), rows=1)


class Command(unittest.TestCase):
    def test_init_takes_its_flags(self):
        for package in "typescript", "python":
            for flags, patterns in {
                "--language typescript --tool cdk --source fifo --store dynamodb": ["*.ts", "cdk.json"],
                "--language python --tool terraform --source kinesis --store postgres": ["*.py", "*.tf"],
                "--language rust --tool sam --source kafka": ["*.rs", "template.yaml"],
            }.items():
                with self.subTest(package, flags=flags):
                    folder = new_folder()
                    run(folder, *command_of(package), "init", "new", "--name", "till", "--from", "file:///inbox.git", *flags.split())
                    code, deployment = ([it.read_text(encoding="utf-8") for it in (folder / "new").rglob(name)] for name in patterns)
                    self.assertRegex("".join(code), "['\"]till['\"]")
                    self.assertTrue(deployment)
