"""Types the tutorial in each language, from an empty folder to a deployed function. The repository is a clone of the last commit."""

import json
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from certificates import CAN_MOUNT, assert_verifies_the_certificate
from harness import ROOT, Case, aws, consumer_of, is_empty, outputs_of, subscribed_topic
from project import IS_ARM, TARGET, Project, repository
from reader import Reader

sys.path.append(str(ROOT / "tests/manual"))

from tutorial import steps_of

PAGE = "tutorial.md"
# The first deployment in an account also creates SAM's bucket, and a second one would fail meanwhile.
FIRST_DEPLOYMENT = threading.Lock()
# What "Clean up" must delete.
RESOURCES = [
    ("sqs", "list_queues", "QueueUrls"),
    ("lambda", "list_functions", "Functions[].FunctionName"),
    ("cloudwatch", "describe_alarms", "MetricAlarms[].AlarmName"),
    ("sns", "list_topics", "Topics[?ends_with(TopicArn, '-alarms')].TopicArn"),
    ("logs", "describe_log_groups", "logGroups[].logGroupName"),
]


class Roads(Case):
    def test_typescript_and_python(self):
        """A road uses one core, so these two run side by side."""
        readers = [self.reader_of("typescript"), self.reader_of("python")]
        with ThreadPoolExecutor() as threads:
            roads = {it.project.language: threads.submit(self.reaches_a_deployed_function, it) for it in readers}
        for language, road in roads.items():
            with self.subTest(language):
                road.result()

    def test_rust(self):
        self.reaches_a_deployed_function(self.reader_of("rust"))

    def reader_of(self, language: str) -> Reader:
        project = Project(language, "git", self.addCleanup)
        self.addCleanup(project.stop_sandbox)
        return reader_in(project)

    def reaches_a_deployed_function(self, reader: Reader):
        project = reader.project
        *create_and_test, build = steps_of(PAGE, project.language, "[1-5]")
        for step in create_and_test:
            reader.follow(step)
        project.fit_to_the_emulator()
        reader.follow(build)

        create_the_database, *deploy_and_send, search_the_log = steps_of(PAGE, project.language, "[6-8]")
        self.replace_rds(project)
        with FIRST_DEPLOYMENT:
            reader.follow(create_the_database)
        for step in deploy_and_send:
            reader.follow(step)
        # The reader subscribes an email address.
        subscribed_topic(f"{project.name}-alarms")
        outputs = outputs_of(project.name)
        queue = aws("sqs").get_queue_attributes(QueueUrl=outputs["QueueUrl"], AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
        self.wait_for(consumer_of(queue), "The deletion of both messages", lambda: is_empty(queue))
        reader.follow(search_the_log)

        self.assertEqual(project.database.query("SELECT account, amount FROM payment"), [("ann", 30)])
        self.assert_books_once_and_prunes(project, queue, outputs["PruneFunctionName"])
        self.assert_the_doctor_finds_nothing(project, outputs["ConsumerFunctionName"], outputs["PruneFunctionName"])
        self.assert_is_verified(project, outputs["VerifyCommand"])
        assert_verifies_the_certificate(self, project, outputs["ConsumerFunctionName"], queue)
        self.cleans_up(reader)
        if project.language == "typescript" and not CAN_MOUNT:
            self.skipTest("all passed, but the check of Lambda's certificate file needs user namespaces")

    def cleans_up(self, reader: Reader):
        def remaining() -> set[str]:
            return {service for service, *query in RESOURCES if any(reader.project.name in it for it in names_in(service, *query))}

        delete_the_function, _needs_rds = steps_of(PAGE, reader.project.language, "Clean up")
        self.assertEqual(len(remaining()), len(RESOURCES))
        reader.follow(delete_the_function)
        self.assertEqual(remaining(), set())

    def replace_rds(self, project: Project):
        """The emulator starts no Postgres. So database.yaml becomes a stack whose outputs name the test's own."""
        database, file = project.database, project.folder / "database.yaml"
        outputs = {
            "DatabaseHost": database.host,
            "OwnerSecretArn": database.secret_arn,
            "SubnetIds": "subnet-00000001,subnet-00000002",
            "SecurityGroupId": "sg-00000001",
        }
        resources, _, real_outputs = file.read_text().partition("\nOutputs:")
        self.assertIn("DBName: inbox\n", resources)
        for name in outputs:
            self.assertIn(f"\n  {name}:\n", real_outputs)
        stack = {
            "Resources": {"AStackNeedsOne": {"Type": "AWS::SNS::Topic"}},
            "Outputs": {name: {"Value": value} for name, value in outputs.items()},
        }
        file.write_text(json.dumps(stack))
        template = project.folder / "template.yaml"
        template.write_text(template.read_text().replace('"5432"', f'"{database.port}"'))


def names_in(service: str, operation: str, query: str) -> list[str]:
    return [name for name in aws(service).get_paginator(operation).paginate().search(query) if name]


def reader_in(project: Project) -> Reader:
    """A reader who has what the tutorial asks for: the repository's URL, and the command lines of AWS and SAM."""
    for tool in "aws", "sam":
        program = TARGET / "tools" / tool / "bin" / tool
        if not program.exists():
            subprocess.run([ROOT / "scripts/tool", tool, "--version"], check=True, stdout=subprocess.DEVNULL)
        project.add_to_path(program)
    project.variables |= {"INBOX_REPO": repository(), "SAM_CLI_POLL_DELAY": "0.3", "NO_COLOR": "1", "PIP_COMPILE": "false"}
    changes = {
        # All tests share one emulator and one server.
        "payments": project.name,
        "DatabaseName=inbox": f"DatabaseName={project.database.name}",
        "sam deploy": "sam deploy --no-confirm-changeset",
        # SAM cannot parse the URL of a nested template in the emulator's S3.
        "sam delete": "delete_stack",
        # This saves compiling.
        " --release": "",
    }
    reader = Reader(project, changes if IS_ARM else changes | {"--arm64": "--x86-64"})
    # For SQS and RDS, version 1 of the command line ignores this variable, and would call AWS itself.
    reader.type('aws() { command aws --endpoint-url "$AWS_ENDPOINT_URL" "$@"; }')
    reader.type('delete_stack() { aws cloudformation delete-stack "$@"; aws cloudformation wait stack-delete-complete "$@"; }')
    return reader
