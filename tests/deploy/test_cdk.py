"""`init --tool cdk`, deployed with CDK's own command line."""

import functools
import itertools
import json
import subprocess

from harness import ROOT, Case, aws, consumer_of, outputs_of, subscribed_topic
from project import Project, repository, scratch


@functools.cache
def alarm_topic() -> str:
    return subscribed_topic("cdk-alarms")


class Cdk(Case):
    def fill_in(self, project: Project):
        """Does what the project's README asks for."""
        database, path = project.database, project.folder / "cdk.json"
        settings = json.loads(path.read_text())
        place = {"secretArn": database.secret_arn, "host": database.host, "port": database.port, "databaseName": database.name}
        settings["context"] |= (place if project.store == "postgres" else {}) | {"alarmTopicArn": alarm_topic()}
        # CDK would fetch its notices from AWS, and ask before it creates roles.
        path.write_text(json.dumps(settings | {"notices": False, "requireApproval": "never"}))

    def find(self, project: Project, start: str, kind: str) -> str:
        """The physical id of the one resource of this type whose logical id has this start."""
        resources = aws("cloudformation").describe_stack_resources(StackName=project.name)["StackResources"]
        (found,) = (it for it in resources if it["ResourceType"] == kind and it["LogicalResourceId"].startswith(start))
        return found["PhysicalResourceId"]

    def assert_synthesised_well(self, project: Project, source: str):
        (template,) = (project.folder / "cdk.out").glob("*.template.json")
        also = ["retryPause"] if source in ("sqs", "fifo") else []
        self.assert_has_the_list(json.loads(template.read_text())["Resources"], source, also, project.store)
        self.assert_the_doctor_finds_nothing(project, "cdk.out")

    def works(self, source: str, origin: str, store: str = "postgres") -> Project:
        project = self.init("typescript", "cdk", source, origin, store)
        self.fill_in(project)
        project.run("npx --no-install cdk bootstrap")
        project.run(project.next[2])
        self.assert_synthesised_well(project, source)
        mapping = aws("lambda").get_event_source_mapping(UUID=self.find(project, "Consumer", "AWS::Lambda::EventSourceMapping"))
        outputs = outputs_of(project.name)
        self.assertEqual(consumer_of(mapping["EventSourceArn"]).rpartition(":")[2], outputs["ConsumerFunctionName"])
        if store == "postgres":
            self.assert_books_once_and_prunes(project, mapping["EventSourceArn"], outputs["PruneFunctionName"])
        else:
            self.assert_books_once_on_dynamodb(mapping["EventSourceArn"])
        self.assert_the_stacks_name_is_enough(project, mapping["EventSourceArn"])
        if source == "sqs":
            self.assert_is_verified(project, outputs["VerifyCommand"])
        return project

    def test_typescript_on_a_queue_from_git_and_again_with_a_new_table(self):
        project = self.works("sqs", "git")
        project.run("echo 'CREATE TABLE IF NOT EXISTS refund (id text);' >>schema.sql")
        project.run(project.next[2])
        self.assertEqual(project.database.query("SELECT (SELECT count(*) FROM payment), count(*) FROM refund"), [(2, 0)])

    def test_typescript_on_kinesis_from_the_packages(self):
        project = self.works("kinesis", "packages")
        self.assertIn("Set alarmTopicArn in cdk.json", project.run("! npx --no-install cdk synth --context alarmTopicArn= 2>&1"))
        silent = project.run("npx --no-install cdk synth --strict --context alarmTopicArn=none")
        self.assertEqual(("AWS::CloudWatch::Alarm" in silent, "AlarmActions" in silent), (True, False))
        self.assertEqual(outputs_of(project.name)["DiscardedRecordsBucket"], self.find(project, "InboxDiscarded", "AWS::S3::Bucket"))

    def test_typescript_with_the_store_dynamodb(self):
        self.works("sqs", "packages", "dynamodb")

    def test_the_app_of_each_language_and_source_has_the_list_and_no_warning(self):
        # The functions' code plays no part in this, so its folders are empty and nothing is built.
        project = Project("typescript", "git", self.addCleanup)
        installed = scratch() / "cdk_packages"
        for language, source in zip(itertools.cycle(("python", "rust", "typescript")), ("sqs", "fifo", "kinesis", "dynamodb")):
            with self.subTest(language=language, source=source):
                project.folder = scratch() / f"{language}-{source}-cdk"
                options = ["--tool", "cdk", "--language", language, "--source", source, "--from", ROOT]
                init = ["node", ROOT / "packages/node/cli/main.js", "init", project.folder, *options]
                subprocess.run(init, check=True, stdout=subprocess.DEVNULL)
                if not installed.exists():
                    project.run("npm install")
                    installed.symlink_to(project.folder / "node_modules")
                else:
                    (project.folder / "node_modules").symlink_to(installed)
                self.fill_in(project)
                project.run(
                    f"mkdir -p dist target/lambda/{project.folder.name} && npx --no-install cdk synth --build true --quiet --strict"
                )
                self.assert_synthesised_well(project, source)
                if source == "fifo":
                    progress = project.run("npx --no-install cdk synth --build true --json --strict --context fifoPriority=progress")
                    self.assertRegex(progress, r'(?s)"maxReceiveCount": 22\b.*--accept fifo-group-overtaken=')

    def test_operate_zip_adds_the_function_with_the_architecture_in_its_name(self):
        project = Project("typescript", "git", self.addCleanup)
        project.run(f"node '{ROOT}/packages/node/cli/main.js' init --tool cdk --language rust --from '{repository()}' && npm install")
        self.fill_in(project)
        project.run(f"mkdir -p target/lambda/{project.name} && touch lambda-inbox-operate-x86_64.zip")

        def synthesized(options: str) -> dict:
            return json.loads(project.run(f"npx --no-install cdk synth --build true --json --strict {options}"))

        self.assertNotIn("Operate", str(synthesized("")))
        template = synthesized("--context operateZip=lambda-inbox-operate-x86_64.zip")
        function = template["Outputs"]["OperateFunctionName"]["Value"]
        self.assertEqual(template["Resources"][function["Ref"]]["Properties"]["Architectures"], ["x86_64"])
        self.assertEqual(template["Outputs"]["VerifyCommand"]["Value"]["Fn::Join"][1][-2:], [" --function ", function])

    def test_one_setting_sets_up_publishing(self):
        project = Project("typescript", "git", self.addCleanup)
        project.run(f"node '{ROOT}/packages/node/cli/main.js' init --tool cdk --language rust --from '{repository()}' && npm install")
        self.fill_in(project)
        project.run(f"mkdir -p target/lambda/{project.name}")
        destinations = "arn:aws:sqs:eu-central-1:000000000000:receipts.fifo,arn:aws:sns:eu-central-1:000000000000:news"
        template = json.loads(project.run(f"npx --no-install cdk synth --build true --json --strict --context publishTo={destinations}"))

        functions = [it["Properties"] for it in template["Resources"].values() if it["Type"] == "AWS::Lambda::Function"]
        consumer, *helpers = (it["Environment"]["Variables"] for it in functions)
        self.assertEqual((consumer["LAMBDA_INBOX_SEND_OUTBOX"], consumer["PUBLISH_TO"]), ("on", destinations))
        self.assertEqual([it["LAMBDA_INBOX_PUBLISH_TO"] for it in helpers], [destinations] * 2)
        self.assertIn("rate(1 minute)", str(template))
