"""scripts/restore and scripts/deleted-stack, with a stand-in for the AWS CLI. It does not evaluate their queries."""

import json
import pathlib
import shlex
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
PATH = "/usr/bin:/bin"
JQ = shutil.which("jq")
TIME = "2026-01-31T02:00:00Z"


def run(script: str, *arguments: str, answers: dict[str, str | None]):
    """Returns the result, and the calls of `aws`. The first pattern that is in a call answers it. None, or no pattern, fails it."""
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        calls = folder / "calls"
        calls.touch()
        cases = "".join(
            f"*{pattern}*) {'exit 254' if answer is None else f'printf %s {shlex.quote(answer)}'} ;;\n"
            for pattern, answer in answers.items()
        )
        aws = f'printf "%s\\0" "$*" >>"{calls}"\ncase "$*" in\n{cases}*) exit 254 ;;\nesac\n'
        for program, text in {"aws": aws, "sleep": ""}.items():
            (folder / program).write_text(f"#!/bin/sh\n{text}")
            (folder / program).chmod(0o755)
        if JQ:
            (folder / "jq").symlink_to(JQ)
        environment = {"PATH": f"{folder}:{PATH}", "STACK": "orders", "AWS_EC2_METADATA_DISABLED": "true"}
        command = [ROOT / "scripts" / script, *arguments]
        result = subprocess.run(command, env=environment, capture_output=True, text=True, check=False, timeout=20)
        return result, calls.read_text().split("\0")[:-1]


class Arguments(unittest.TestCase):
    def test_help_calls_nothing(self):
        for script in ("restore", "deleted-stack"):
            result, calls = run(script, "--help", answers={})
            self.assertEqual((result.returncode, calls), (0, []))
            self.assertIn(f"  scripts/{script} ", result.stdout)

    def test_an_empty_name_or_a_time_without_a_zone_calls_nothing(self):
        for command in (("restore", "use", ""), ("restore", "copy", TIME[:-1]), ("deleted-stack", "")):
            result, calls = run(*command, answers={})
            self.assertEqual((result.returncode > 0, calls), (True, []), command)


@unittest.skipUnless(JQ, "scripts/restore needs jq, which is not installed")
class Restore(unittest.TestCase):
    def restore(self, *arguments: str, owner: str = "arn:aws:secretsmanager:r:1:secret:rds!old", answers=None):
        parameters = {"Database": "old.example:5433/shop,proxy.example", "OwnerSecretArn": owner, "DatabaseUrl": "****"}
        usual = {
            "orders*Parameters": json.dumps([{"ParameterKey": key, "ParameterValue": value} for key, value in parameters.items()]),
            "restored*Endpoint.Address": "new.example",
            "restored*DbiResourceId": "db-NEW",
            "restored*SecretStatus": "active",
            "restored*SecretArn": "new-secret",
        } | dict.fromkeys(("db-instance-available", "stack-update-complete", "update-stack", "modify-db", "restore-db"), "")
        result, self.calls = run("restore", *arguments, answers=usual | (answers or {}))
        return result

    def called(self, command: str) -> list[str]:
        return [call for call in self.calls if call.split()[1].startswith(command)]

    def new_parameters(self):
        (call,) = self.called("update-stack")
        return {each["ParameterKey"]: each.get("ParameterValue") for each in json.loads(call[call.index("[") : call.rindex("]") + 1])}

    def test_the_copy_has_the_network_and_settings_of_the_instance_in_use(self):
        old = {
            "DBInstanceIdentifier": "old",
            "DBSubnetGroup": {"DBSubnetGroupName": "private"},
            "DBParameterGroups": [{"DBParameterGroupName": "tuned"}],
            "VpcSecurityGroups": [{"VpcSecurityGroupId": "sg-1"}, {"VpcSecurityGroupId": "sg-2"}],
            "MultiAZ": True,
            "MaxAllocatedStorage": 200,
            "EnabledCloudwatchLogsExports": ["postgresql"],
        }
        result = self.restore("copy", TIME, answers={"Address==?old.example?]": json.dumps(old)})
        self.assertEqual(result.returncode, 0, result.stderr)
        (call,) = self.called("restore-db")
        self.assertIn(
            "--source-db-instance-identifier old --db-subnet-group-name private --db-parameter-group-name tuned "
            "--vpc-security-group-ids sg-1 sg-2 --multi-az --no-publicly-accessible --max-allocated-storage 200 "
            f"--enable-cloudwatch-logs-exports postgresql --target-db-instance-identifier {result.stdout.strip()} --restore-time {TIME} "
            "--enable-iam-database-authentication",
            call,
        )

    def test_the_consumer_keeps_port_and_name_and_loses_the_proxy(self):
        result = self.restore("use", "restored")
        self.assertEqual((result.returncode, result.stdout), (0, "orders uses restored\n"), result.stderr)
        self.assertEqual(self.new_parameters(), {"Database": "new.example:5433/shop", "OwnerSecretArn": "new-secret", "DatabaseUrl": None})

    def test_an_owner_by_iam_gets_the_new_resource_id(self):
        self.restore("use", "restored", owner="arn:aws:rds-db:r:1:dbuser:db-OLD/owner")
        self.assertEqual(self.new_parameters()["OwnerSecretArn"], "arn:aws:rds-db:r:1:dbuser:db-NEW/owner")

    def test_a_secret_that_never_comes_ends_the_wait(self):
        for status, asked in (("None", 1), ("impaired", 0), (None, 0)):
            result = self.restore("use", "restored", answers={"restored*SecretStatus": status})
            self.assertEqual((result.returncode > 0, len(self.called("modify-db")), self.called("update-stack")), (True, asked, []))

    def test_every_failure_says_not_to_resume(self):
        for step in ("db-instance-available", "update-stack", "stack-update-complete"):
            result = self.restore("use", "restored", answers={step: None})
            self.assertEqual((result.returncode > 0, result.stdout), (True, ""), step)
            self.assertIn("do not resume", result.stderr)

    def test_the_instance_in_use_is_not_changed(self):
        for status, code in (("UPDATE_IN_PROGRESS", 0), ("CREATE_COMPLETE", 1)):
            answers = {"restored*Endpoint.Address": "old.example", "restored*SecretStatus": "None", "StackStatus": status}
            result = self.restore("use", "restored", answers=answers)
            self.assertEqual((result.returncode, self.called("modify-db"), self.called("update-stack")), (code, [], []))


class DeletedStack(unittest.TestCase):
    def deleted(self, source: str, answers=None):
        usual = {
            "list-stacks": "2026-02-01\tlast\n2026-01-01\tearlier",
            "describe-stacks*last": f"Database=db.example\nSourceQueue={source}",
            "resources*last*FifoQueue": "url-1",
            "resources*last*FifoDeadLetterQueue": "url-2",
            "url-1": "arn:queue",
            "url-2": "arn:dead",
        }
        return run("deleted-stack", "orders", answers=usual | (answers or {}))[0]

    def test_the_last_stack_comes_back_with_the_queues_that_it_read(self):
        for source, expected in (("standard", "arn:queue,arn:dead"), ("fifo", "arn:queue,arn:dead"), ("arn:own", "arn:own")):
            result = self.deleted(source)
            self.assertEqual((result.returncode, result.stdout), (0, f"Database=db.example SourceQueue={expected}\n"), result.stderr)
            self.assertIn("earlier", result.stderr)

    def test_keys_are_not_kept_for_less_time_unnoticed(self):
        result = self.deleted("standard,keys=100d")
        self.assertEqual(result.returncode, 1)
        self.assertIn("keys=28d to keys=100d", result.stderr)
        self.assertIn("KeyRetentionDays=100", result.stdout)

    def test_the_retention_is_passed_as_a_parameter(self):
        for source, days in [
            ("standard,keys=100d\nKeyRetentionDays=28", 100),
            ("fifo\nKeyRetentionDays=60", 60),
            ("fifo\nKeyRetentionDays=14", 28),
        ]:
            result = self.deleted(source)
            expected = f"Database=db.example SourceQueue=arn:queue,arn:dead KeyRetentionDays={days}\n"
            self.assertEqual((result.returncode, result.stdout), (0, expected), result.stderr)

    def test_nothing_is_printed_without_the_stack_or_a_queue(self):
        for answers, said in (({"list-stacks": ""}, "no stack orders"), ({"url-2": None}, "DeadLetterQueue")):
            result = self.deleted("standard", answers)
            self.assertEqual((result.returncode, result.stdout), (1, ""))
            self.assertIn(said, result.stderr)


if __name__ == "__main__":
    unittest.main()
