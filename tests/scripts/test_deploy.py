"""scripts/deploy, with stand-ins for SAM and the AWS CLI: what the first stack puts out, the second takes in."""

import os
import pathlib
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]

# Answers with the outputs or the parameters of a stack, from a file of that name.
AWS = """
case "$*" in
*describe-stacks*Outputs*) kind=outputs ;;
*describe-stacks*) kind=parameters ;;
*describe-availability-zones*) exec cat "$STACKS/zones" ;;
*describe-stack-resource*"--stack-name lambda-inbox-database --logical-resource-id Database"*) exec echo instance-1 ;;
*describe-db-instances*"--db-instance-identifier instance-1 --query DBInstances[0].MultiAZ --output json") exec cat "$STACKS/standby" ;;
*) exit 0 ;;
esac
while [ "$1" != --stack-name ]; do shift; done
[ ! -e "$STACKS/refusal" ] || { cat "$STACKS/refusal" >&2; exit 254; }
[ -e "$STACKS/$2.$kind" ] || { echo "Stack with id $2 does not exist" >&2; exit 254; }
cat "$STACKS/$2.$kind"
"""

DEPLOYED = """
for next in "$STACKS"/*.next; do
    [ ! -e "$next" ] || mv "$next" "${next%.next}"
done
"""


class Deploy(unittest.TestCase):
    def deploy(self, *arguments: str, stacks: dict[str, str], missing: str = "", topic: str = "none", **variables: str):
        """Returns the result, and the calls of SAM. What a stack is after the first of them is in a file that ends with .next."""
        with tempfile.TemporaryDirectory() as name:
            folder = pathlib.Path(name)
            calls = folder / "calls"
            calls.touch()
            # scripts/package runs in Python.
            scripts = {"aws": AWS, "python3": f'echo "$*" >"{folder}/check"\n'}
            for program in {"sam", "aws", "cargo-lambda", "python3"} - {missing}:
                script = scripts.get(program, f'echo "$*" >>"{calls}"\n{DEPLOYED}')
                (folder / program).write_text(f"#!/bin/sh\n{script}")
                (folder / program).chmod(0o755)
            for stack, values in stacks.items():
                (folder / stack).write_text("\t".join(values.split()) + "\n")
            environment = {"PATH": f"{folder}:/usr/bin:/bin", "HOME": os.environ.get("HOME", "/"), "STACKS": name}
            choice = [f"AlarmTopicArn={topic}"] if topic else []
            command = [ROOT / "scripts/deploy", *choice, *arguments]
            result = subprocess.run(command, env=environment | variables, capture_output=True, text=True, check=False)
            self.check = (folder / "check").read_text() if (folder / "check").exists() else None
            return result, calls.read_text().splitlines()

    def test_the_consumer_gets_the_databases_outputs_and_what_is_asked_for(self):
        stacks = {"lambda-inbox-database.outputs": "Database=db.example SecurityGroupId=sg-1"}
        result, calls = self.deploy("SourceQueue=fifo", stacks=stacks, DATABASE="SqsEndpoint=true")
        self.assertEqual(result.returncode, 0, result.stderr)
        first, build, deploy = calls
        self.assertIn("--stack-name lambda-inbox-database", first)
        self.assertTrue(first.endswith("--parameter-overrides SqsEndpoint=true"), first)
        expected = '--parameter-overrides Database=db.example SecurityGroupId=sg-1 AlarmTopicArn=none SourceQueue=fifo'
        for call in (build, deploy):
            self.assertTrue(call.endswith(expected), call)

    def test_the_next_deployment_builds_for_the_same_processor_and_follows_the_proxy(self):
        stacks = {
            "lambda-inbox-database.outputs": "Database=db.example,proxy.example",
            "lambda-inbox.parameters": "Architecture=x86_64 AlarmTopicArn=none Database=db.example",
        }
        result, calls = self.deploy(stacks=stacks, topic="")
        self.assertEqual(result.returncode, 0, result.stderr)
        for call in calls[1:]:
            self.assertTrue(call.endswith("Architecture=x86_64 Database=db.example,proxy.example"), call)
        self.assertTrue(self.check.endswith("--check .aws-sam/build --arch x86_64\n"), self.check)

    def test_nothing_is_deployed_without_a_choice_of_alarm_topic(self):
        existing = {"lambda-inbox-database.outputs": "Database=db.example", "lambda-inbox.parameters": "AlarmTopicArn= Database=db.example"}
        for stacks in {}, existing:
            result, calls = self.deploy(stacks=stacks, topic="")
            self.assertEqual((result.returncode, calls), (1, []))
            self.assertIn("set AlarmTopicArn", result.stderr)

    def test_a_consumer_is_never_moved_to_another_database(self):
        consumer = {"lambda-inbox.parameters": "Database=restored.example"}
        for database in ({}, {"lambda-inbox-database.outputs": "Database=db.example"}):
            result, calls = self.deploy(stacks=consumer | database)
            self.assertEqual((result.returncode, calls), (1, []))
            self.assertIn("restored.example", result.stderr)

    def test_a_consumer_with_a_database_url_gets_no_second_database(self):
        result, calls = self.deploy(stacks={"lambda-inbox.parameters": "InboxSchema=lambda_inbox"})
        self.assertEqual((result.returncode, calls), (1, []))
        self.assertIn("of its DatabaseUrl", result.stderr)

    def test_a_consumer_for_node_is_not_replaced_by_the_example(self):
        stacks = {"lambda-inbox.parameters": "Runtime=nodejs22.x Database=db.example", "lambda-inbox-database.outputs": "Database=db.example"}
        result, calls = self.deploy(stacks=stacks)
        self.assertEqual((result.returncode, calls), (1, []))
        self.assertIn("make package", result.stderr)

    def test_a_second_consumer_without_a_schema_of_its_own_is_refused(self):
        stacks = {"lambda-inbox-database.outputs": "Database=db.example"}
        variables = {"STACK": "invoices", "DATABASE_STACK": "lambda-inbox-database"}
        result, calls = self.deploy(stacks=stacks, **variables)
        self.assertEqual((result.returncode, calls), (1, []))
        self.assertIn("InboxSchema=invoices", result.stderr)

    def test_a_second_consumer_uses_the_database_that_is_there(self):
        stacks = {"lambda-inbox-database.outputs": "Database=db.example"}
        variables = {"STACK": "invoices", "DATABASE_STACK": "lambda-inbox-database"}
        _, calls = self.deploy("InboxSchema=invoices", stacks=stacks, **variables)
        _, deploy = calls
        self.assertIn("--stack-name invoices ", deploy)
        self.assertTrue(deploy.endswith("Database=db.example AlarmTopicArn=none InboxSchema=invoices"), deploy)

    def test_a_database_that_its_own_deployment_replaced_gets_no_consumer(self):
        stacks = {
            "lambda-inbox.parameters": "Database=db.example",
            "lambda-inbox-database.outputs": "Database=db.example",
            "lambda-inbox-database.outputs.next": "Database=empty.example",
        }
        result, calls = self.deploy(stacks=stacks)
        self.assertEqual((result.returncode, len(calls)), (1, 1))
        self.assertIn("uses the database db.example", result.stderr)

    def test_nothing_is_deployed_if_it_is_not_known_what_is_there(self):
        stacks = {"lambda-inbox-database.outputs": "Database=db.example", "refusal": "Throttling"}
        result, calls = self.deploy(stacks=stacks)
        self.assertEqual((result.returncode, calls), (1, []))
        self.assertIn("Throttling", result.stderr)

    def test_a_database_stack_that_does_not_exist_is_named(self):
        result, calls = self.deploy("InboxSchema=a", stacks={}, DATABASE_STACK="misspelt")
        self.assertEqual((result.returncode, calls), (1, []))
        self.assertIn("there is no stack misspelt", result.stderr)

    def test_a_new_proxy_is_refused_if_it_would_be_in_a_zone_that_has_none(self):
        stacks = {"lambda-inbox-database.outputs": "Database=db.example", "zones": "use1-az6 use1-az3 use1-az1"}
        result, calls = self.deploy(stacks=stacks, DATABASE="DatabaseProxy=true")
        self.assertEqual((result.returncode, calls), (1, []))
        self.assertIn("use1-az3 has no RDS Proxy. Add ProxyZoneIds=", result.stderr)
        for other, more in [
            ({}, "ProxyZoneIds=use1-az6,use1-az1"),
            ({"zones": "use1-az6 use1-az1 use1-az3"}, ""),
            ({"lambda-inbox-database.parameters": "VpcId=vpc-1"}, ""),
            ({"lambda-inbox-database.outputs": "Database=db.example,proxy.example"}, ""),
        ]:
            result, _ = self.deploy(stacks=stacks | other, DATABASE=f"DatabaseProxy=true {more}")
            self.assertEqual(result.returncode, 0, result.stderr)

    def test_the_functions_are_built_and_the_cost_is_named_before_a_database_is_created(self):
        # Each call of SAM removes one .next, so the database exists only after the second call.
        result, calls = self.deploy("Architecture=x86_64", stacks={"lambda-inbox-database.outputs.next.next": "Database=db.example"})
        self.assertEqual(result.returncode, 0, result.stderr)
        build, database, consumer = calls
        self.assertRegex(build, "^build .* Architecture=x86_64$")
        self.assertTrue(self.check.endswith("--check .aws-sam/build --arch x86_64\n"), self.check)
        self.assertIn("$66 a month", result.stderr)
        self.assertIn("--stack-name lambda-inbox-database", database)
        self.assertTrue(consumer.endswith("--parameter-overrides Database=db.example AlarmTopicArn=none Architecture=x86_64"), consumer)

    def test_the_consumer_is_not_deployed_if_a_requested_standby_is_missing(self):
        def deploy(requested: str, **answer: str):
            # The first deployment: the database's stack exists only after the second call of SAM.
            stacks = {
                "lambda-inbox-database.outputs.next.next": "Database=db.example",
                "lambda-inbox-database.parameters.next.next": f"DatabaseMultiAz={requested}",
            }
            result, calls = self.deploy(stacks=stacks | answer)
            return result, any("--stack-name lambda-inbox " in call for call in calls)

        result, has_consumer = deploy("true", standby="false")
        self.assertEqual((result.returncode, has_consumer), (1, False))
        self.assertIn("modify-db-instance --db-instance-identifier instance-1 --multi-az", result.stderr)

        # Without an answer, the call of RDS fails.
        result, has_consumer = deploy("true")
        self.assertEqual((result.returncode, has_consumer), (1, False))

        for requested in "true", "false":
            result, has_consumer = deploy(requested, standby=requested)
            self.assertEqual((result.returncode, has_consumer), (0, True), result.stderr)

    def test_no_database_is_created_if_the_build_or_its_check_fails(self):
        for failing_function in 'sam() { command sam "$@"; false; }', "scripts/package() { false; }":
            with self.subTest(failing_function), tempfile.TemporaryDirectory() as folder:
                # Bash reads BASH_ENV before the script, so the function replaces the program.
                startup = pathlib.Path(folder, "startup")
                startup.write_text(failing_function)
                result, calls = self.deploy(stacks={}, BASH_ENV=str(startup))
                self.assertEqual((result.returncode, [call.split()[0] for call in calls]), (1, ["build"]))

    def test_a_missing_program_is_named_before_anything_is_deployed(self):
        result, calls = self.deploy(stacks={}, missing="cargo-lambda")
        self.assertEqual((result.returncode, calls), (1, []))
        self.assertIn("cargo-lambda is not installed", result.stderr)


if __name__ == "__main__":
    unittest.main()
