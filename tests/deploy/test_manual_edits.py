"""The manual's edits for the SQS message ID and 14 days, in generated projects that have no stack test."""

import json
import re
import shutil

from harness import Case, Project
from test_terraform import FILES, SECRET, offline, tofu

# isort: split
# `harness` has added this module's folder to the path.
import manual_edits


class ManualEdits(Case):
    def edited(self, language: str, tool: str, store: str) -> Project:
        """Returns a project whose tests have passed after the edits."""
        project = Project(language, "git", self.addCleanup, store)
        project.init(tool, "sqs")
        manual_edits.make_all(project.folder, language, store)
        project.install_and_test()
        return project

    def assert_keeps_keys_for_14_days(self, project: Project, file: str):
        retentions = re.findall(r'LAMBDA_INBOX_RETENTION"?: ?(?:&\w+ )?"?(\w+)', (project.folder / file).read_text())
        self.assertEqual(set(retentions), {"14d"})
        # On a standard queue, the doctor accepts 14 days even without the edit to the DLQ.
        queues = re.findall(r'(?:MessageRetentionPeriod|message_retention_seconds)"?: ?(\d+)', (project.folder / file).read_text())
        self.assertEqual(set(queues), {"345600", "864000"})
        report = json.loads(project.run(f"'{project.inboxctl}' doctor --json {file}", check=False))
        self.assertEqual([it for it in report["findings"] if "keys-" in it["code"]], [])

    def test_terraform_with_each_store(self):
        for store in "postgres", "dynamodb":
            with self.subTest(store):
                project = self.edited("python", "terraform", store)
                shutil.copy(FILES / "emulator.tf", project.folder)
                database = f'database = {{ secret_arn = "{SECRET}" }}\n' if store == "postgres" else ""
                (project.folder / "terraform.tfvars").write_text(f'{database}alarm_topic_arn = "none"\n')
                project.run("mkdir dist && cp -R src/. dist")
                project.run(f"{tofu()} init && {tofu()} plan -out plan && {tofu()} show -json plan >plan.json", **offline())
                self.assert_keeps_keys_for_14_days(project, "plan.json")

    def test_cdk_on_dynamodb(self):
        project = self.edited("typescript", "cdk", "dynamodb")
        project.run("npx --no-install cdk synth --no-notices --strict --quiet --context alarmTopicArn=none")
        (template,) = project.folder.glob("cdk.out/*.template.json")
        self.assert_keeps_keys_for_14_days(project, str(template))

    def test_sam_on_dynamodb(self):
        self.assert_keeps_keys_for_14_days(self.edited("python", "sam", "dynamodb"), "template.yaml")
