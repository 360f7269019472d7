"""Runs the stack test of generated projects, with the command that `init` prints."""

import os
import subprocess
import sys
import unittest

from project import ROOT, TARGET, Project, temporary_folder

sys.path += [str(ROOT / "tests/template"), str(ROOT / "tests/manual")]

import manual_edits
from marked import marked

# Each mistake is a file, a text in it, its replacement, and a pattern for the failed test's output.
NO_PARTIAL_RESPONSES = (
    "template.yaml",
    "FunctionResponseTypes: [ReportBatchItemFailures]",
    "",
    "Add FunctionResponseTypes.*dead-lettered",
)
WRONG_CONSUMER = ("template.yaml", 'ConsumerName: "web-shop"', 'ConsumerName: "other"', "without repetitions.*-Prune")
ROW_OF_A_FAILURE = r"p-2.,\s+(\+\s+)?.p-3"
SECOND_ROW = r"p-1.,\s+(\+\s+)?.p-1"

# For each language: the handler, a text in it, and a replacement that also publishes the payment's ID.
PUBLISHING = {
    "rust": (
        "src/main.rs",
        "    Ok(())\n}",
        """let receipt = lambda_inbox::outbox::Outgoing::text(std::env::var("PUBLISH_TO")?, &payment.id);
        lambda_inbox::outbox::publish(tx, receipt).await?; Ok(()) }""",
    ),
    "typescript": ("src/handler.ts", "  await tx.query(", "  await inbox.publish(tx, process.env.PUBLISH_TO!, id);\n  await tx.query("),
    "python": (
        "src/handler.py",
        "    tx.execute(",
        '    import os\n    inbox.publish(tx, os.environ["PUBLISH_TO"], payment.id)\n    tx.execute(',
    ),
}


class Case(unittest.TestCase):
    def folder(self):
        return temporary_folder(self.addCleanup)

    def assert_finds(self, project, *mistakes):
        for path, old, new, expected in mistakes:
            with self.subTest(mistake=old), project.edited(path, old, new):
                self.assertRegex(project.run(project.command, code=None), f"(?s){expected}")


class Quick(Case):
    def test_rust_with_the_dependencies_that_the_workspace_has_compiled(self):
        # As a member of a clone's workspace, the project gets the same versions and features of each dependency.
        clone = self.folder()
        subprocess.run(["git", "clone", "--quiet", ROOT, clone], check=True)
        project = Project(clone / "examples/web-shop", "rust")
        project.use_installed_tool()
        project.variables["CARGO_TARGET_DIR"] = str(TARGET)
        self.addCleanup(project.run, "cargo clean --package web-shop")
        self.assertIn("1 passed", project.run(f"{project.command} --workspace --all-features"))


class Generated(Case):
    def rust_project(self):
        project = Project(self.folder(), "rust")
        project.use_installed_tool()
        project.variables["CARGO_TARGET_DIR"] = str(TARGET / "stack-rust")
        return project

    def test_rust(self):
        project = self.rust_project()
        self.assertIn("1 passed", project.run(project.command))
        other_connection = '&mut <PgConnection as sqlx::Connection>::connect(&std::env::var("OTHER_URL")?).await?'
        self.enterContext(project.edited("template.yaml", "\nParameters:\n", "\nParameters:\n  DatabaseUrl: { Type: String }\n"))
        self.enterContext(project.edited("template.yaml", 'LAMBDA_INBOX_PROBES: "on"', "OTHER_URL: !Ref DatabaseUrl"))
        self.assert_finds(
            project,
            NO_PARTIAL_RESPONSES,
            WRONG_CONSUMER,
            ("src/main.rs", '.key(JsonPointer::new("/id"))', "", SECOND_ROW),
            ("src/main.rs", "&mut *tx", other_connection, r'left: String\("dead-lettered"\)'),
        )

    def test_typescript_on_a_fifo_queue_installs_the_tool_from_its_wheel(self):
        dist = self.folder()
        subprocess.run([ROOT / "scripts/dev/dist", "--output", dist, "packages"], check=True, stdout=subprocess.DEVNULL)
        project = Project(self.folder() / "my shop", "typescript", "fifo", dist)
        project.run("mkdir dist && touch dist/release.js")
        self.assertIn("1 passed", project.run(project.command))
        self.assert_finds(project, ("package.json", "--outdir=dist", "--outdir=dist && no-such-step", "no-such-step.*not found"))
        self.assertEqual(project.run("ls dist"), "release.js\n")
        project.run("npx --no-install tsc")
        self.assert_finds(
            project,
            NO_PARTIAL_RESPONSES,
            WRONG_CONSUMER,
            ("src/handler.ts", "key: '/id', ", "", SECOND_ROW),
            ("src/handler.ts", "tx.query", "new Pool({ ...databaseConfig(), maxUses: 1 }).query", ROW_OF_A_FAILURE),
            ("package.json", "--bundle", "--bundle --external:zod", "cannot start.*Cannot find module 'zod'"),
        )

    def test_python_installs_the_tool_from_git(self):
        project = Project(self.folder(), "python")
        self.assertRegex(project.run(project.command), "(?s)Collecting localstack.*1 passed")
        self.assertFalse((project.folder / "dist").exists())
        self.enterContext(project.edited("src/handler.py", "schema=Payment", "schema=Payment, strict=False"))
        self.assert_finds(
            project,
            NO_PARTIAL_RESPONSES,
            WRONG_CONSUMER,
            ("src/handler.py", 'key="/id", ', "", SECOND_ROW),
            ("src/handler.py", "tx.execute", "connect(autocommit=True).execute", "first extra item: 'p-3'"),
            ("src/requirements.txt", "pydantic", "# pydantic", "cannot start.*No module named 'pydantic'"),
            ("src/schema.sql", "CREATE TABLE", "CREATE A TABLE", "Tables: the migration failed in .*your own SQL failed"),
        )

    def test_the_schedule_runs_the_prune(self):
        project = Project(self.folder(), "python")
        project.use_installed_tool()
        with project.edited("inbox.yaml", "rate(1 hour)", "rate(1 minute)"):
            project.run(f"sh localstack.sh {sys.executable} {ROOT}/tests/localstack/scheduled_prune.py")

    def test_the_manual_adds_migrations_and_a_second_consumer_to_a_rust_project(self):
        project = self.rust_project()
        commands, migrate, build_script = marked("sqlx-add"), marked("sqlx-migrate-function"), marked("sqlx-build-script")
        project.run(commands)
        (project.folder / "src/bin/inbox_functions.rs").write_text(migrate)
        (project.folder / "build.rs").write_text(build_script)
        project.add_second_consumer("lambda/web-shop", "lambda/refunds")
        project.run("sed 's/web-shop/refunds/; s/INTO payment/INTO refund/' src/main.rs >src/bin/refunds.rs")
        project.run("cargo test-stack --no-run")

        (project.folder / "migrations/0002_refund.sql").write_text("CREATE TABLE refund (LIKE payment)")

        (project.folder / "send.sh").write_text("""inbox-stack send "$RefundsQueueUrl" '{"id": "r", "account": "a", "amount": 1}'""")
        self.assertIn('"result": "deleted"', project.run("sh localstack.sh sh send.sh"))


class GeneratedWithPublishing(Case):
    """Only the handler is edited. The template gets the destination as a parameter."""

    def assert_arrives(self, language, **variables):
        project = Project(self.folder(), language)
        project.use_installed_tool()
        project.variables |= variables
        self.enterContext(project.edited(*PUBLISHING[language]))
        parameter = "PublishTo=arn:aws:sqs:eu-central-1:000000000000:receipts"
        project.run(f"sh localstack.sh --parameter {parameter} {TARGET}/localstack/venv/bin/python {ROOT}/tests/localstack/published.py")

    def test_rust(self):
        self.assert_arrives("rust", CARGO_TARGET_DIR=str(TARGET / "stack-rust"))

    def test_typescript(self):
        self.assert_arrives("typescript")

    def test_python(self):
        self.assert_arrives("python")


class GeneratedWithTheMessageId(Case):
    """The manual's edits for the SQS message ID and 14 days. test_cdk.py and tests/deploy have the other tools."""

    def assert_passes(self, language, source, own_tests, **variables):
        project = Project(self.folder(), language, source)
        project.use_installed_tool()
        project.variables |= variables
        manual_edits.use_the_message_id(project.folder, language)
        if source == "sqs":
            manual_edits.keep_keys_for_14_days(project.folder)
        self.assertIn("1 passed", project.run(project.command))
        self.assertRegex(project.run(own_tests, DATABASE_URL=os.environ["DATABASE_URL"]), "[1-9] passed")

    def test_rust(self):
        self.assert_passes("rust", "sqs", "cargo test", CARGO_TARGET_DIR=str(TARGET / "stack-rust"))

    def test_typescript(self):
        self.assert_passes("typescript", "sqs", "npx --no-install tsc && npm test")

    def test_python(self):
        self.assert_passes("python", "sqs", ".venv/bin/pytest")

    def test_python_on_a_fifo_queue_which_cannot_have_14_days(self):
        self.assert_passes("python", "fifo", ".venv/bin/pytest")
