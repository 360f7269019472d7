"""`init --tool sam`, deployed with SAM's own command line. test_roads.py does that for a standard queue, in each language."""

import itertools
import json
import subprocess
import unittest

from harness import ROOT, Case, aws, outputs_of, subscribed_topic
from project import TARGET, Project, scratch


class Sam(Case):
    def deploy(self, project, **parameters) -> dict[str, str]:
        """Runs the third command that `init` has printed, with parameters in place of questions. Returns the stack's outputs."""
        database = project.database
        template = project.folder / "template.yaml"
        template.write_text(template.read_text().replace('"5432"', f'"{database.port}"'))
        parameters.setdefault("AlarmTopicArn", subscribed_topic(project.name))
        if project.store == "postgres":
            parameters |= {"DatabaseHost": database.host, "DatabaseName": database.name, "DatabaseSecretArn": database.secret_arn}
        answers = "--no-confirm-changeset --parameter-overrides " + " ".join(f"{name}={value}" for name, value in parameters.items())
        # A debug build takes half the time.
        line = project.next[2].replace("--guided", answers).replace(" --release", "")
        project.run(line, SAM_CLI_POLL_DELAY="0.3")
        return outputs_of(project.name)

    def works(self, language, source, origin, store="postgres"):
        project = self.init(language, "sam", source, origin, store)
        subprocess.run([ROOT / "scripts/tool", "sam-python", "-c", ""], check=True)
        project.add_to_path(TARGET / "tools/sam/bin/sam")
        if source in ("sqs", "fifo"):
            outputs = self.deploy(project)
            arn = aws("sqs").get_queue_attributes(QueueUrl=outputs["QueueUrl"], AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
        else:
            arn = self.stream(project, source)
            outputs = self.deploy(project, SourceArn=arn, **({"SourceRetention": "1d"} if source == "kinesis" else {}))
        if store == "postgres":
            self.assert_books_once_and_prunes(project, arn, outputs["PruneFunctionName"])
        else:
            self.assert_books_once_on_dynamodb(arn)
        self.assert_the_stacks_name_is_enough(project, arn)
        functions = " ".join(value for name, value in outputs.items() if name.endswith("FunctionName"))
        report = project.run(f"'{project.inboxctl}' doctor --json {functions}", check=False)
        # The emulator's CloudFormation ignores a table's TTL. `Templates` below checks it.
        self.assertEqual([it for it in json.loads(report)["findings"] if it["code"] != "dynamodb-ttl-off"], [])
        if source in ("sqs", "fifo"):
            self.assert_is_verified(project, outputs["VerifyCommand"])
        return project

    def test_typescript_on_dynamodb_from_the_packages(self):
        self.works("typescript", "dynamodb", "packages")

    def test_python_on_kinesis_from_git(self):
        self.works("python", "kinesis", "git")

    def test_python_on_a_fifo_queue_from_the_packages_and_again_with_a_new_table(self):
        project = self.works("python", "fifo", "packages")
        project.run("echo 'CREATE TABLE IF NOT EXISTS refund (id text);' >>src/schema.sql")
        self.deploy(project)
        self.assertEqual(project.database.query("SELECT (SELECT count(*) FROM payment), count(*) FROM refund"), [(2, 0)])

    def test_python_with_the_store_dynamodb(self):
        project = self.works("python", "fifo", "git", "dynamodb")
        refused = project.run(f"! sam deploy --no-confirm-changeset --stack-name {project.name}-without-a-topic 2>&1")
        self.assertIn("Set AlarmTopicArn to the ARN of an SNS topic, or to none", refused)
        self.deploy(project, AlarmTopicArn="none")


class Templates(unittest.TestCase):
    def test_cfn_lint_and_the_doctor_find_nothing_for_any_language_and_source(self):
        sources = ("sqs", "fifo", "kinesis", "dynamodb", "kafka", "rabbitmq", "activemq")
        templates = []
        kinds = [*((it, "postgres") for it in sources), ("sqs", "dynamodb")]
        for language, (source, store) in itertools.product(("typescript", "python", "rust"), kinds):
            folder = scratch() / f"{language}-{source}-{store}"
            options = ["--tool", "sam", "--language", language, "--source", source, "--store", store, "--from", ROOT]
            subprocess.run(["node", ROOT / "packages/node/cli/main.js", "init", folder, *options], check=True, stdout=subprocess.DEVNULL)
            files = [file for file in sorted(folder.glob("*.yaml")) if file.name != "database.yaml"]
            templates += files
            with self.subTest(language=language, source=source, store=store):
                doctor = [Project.inboxctl, "doctor", "--json", *(f"--template={it}" for it in files)]
                self.assertEqual(json.loads(subprocess.run(doctor, stdout=subprocess.PIPE, check=False).stdout)["findings"], [])
        ran = subprocess.run([ROOT / "scripts/tool", "cfn-lint", *templates], capture_output=True, text=True, check=False)
        self.assertEqual(ran.returncode, 0, ran.stdout + ran.stderr)
