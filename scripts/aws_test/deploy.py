"""Creates the bucket and the stacks. Each is recorded before it is requested, so a crash cannot lose track of it."""

import contextlib
import json
import os
import pathlib
import re
from typing import Any

from . import interrupts
from .commands import Failed, aws, run_aws, wait_for
from .record import Record

# The AWS free plan also allows db.t4g.micro, but RDS often has no capacity for that class with gp3 storage.
DATABASE_CLASS = os.environ.get("DATABASE_CLASS") or "db.t3.micro"
# The free plan requires this backup period, and has no standby. The FIFO consumer needs the endpoint to retry a poison message.
DATABASE_PARAMETERS = {"DatabaseClass": DATABASE_CLASS, "DatabaseBackupDays": "1", "DatabaseMultiAz": "false", "SqsEndpoint": "true"}


def upload(record: Record, projects: dict[str, pathlib.Path]) -> None:
    create(record, "bucket", record.prefix, "s3", "mb", f"s3://{record.prefix}")
    for folder in projects.values():
        files = ["--template-file", f"{folder}/template.yaml", "--output-template-file", f"{folder}/packaged.yaml"]
        run_aws("cloudformation", "package", "--s3-bucket", record.prefix, *files)


def create_database(record: Record, project: pathlib.Path) -> dict[str, str]:
    return wait_for_outputs(record, create_stack(record, "database", project / "database.yaml", DATABASE_PARAMETERS))


def create_consumers(record: Record, projects: dict[str, pathlib.Path], database: dict[str, str]) -> dict[str, dict[str, str]]:
    """Returns the outputs of each project's stack."""
    parameters = {
        "DatabaseHost": database["DatabaseHost"],
        "DatabaseName": "inbox",
        "DatabaseSecretArn": database["OwnerSecretArn"],
        "SubnetIds": database["SubnetIds"],
        "SecurityGroupIds": database["SecurityGroupId"],
        "AlarmTopicArn": "none",
    }
    by_name = {"sqs": parameters, "fifo": parameters | {"FifoPriority": "progress"}, "blocked": parameters}
    stacks = {name: create_stack(record, name, folder / "packaged.yaml", by_name[name]) for name, folder in projects.items()}
    return {name: wait_for_outputs(record, stack_id) for name, stack_id in stacks.items()}


def create(record: Record, kind: str, name: str, *command: str) -> str:
    with interrupts.deferred():
        record.add(kind, name)
        try:
            return run_aws(*command)
        except Failed as error:
            # These errors mean that we have created nothing. After any other, such as a timeout, the resource may exist.
            if re.search(r"\b(AccessDenied|AlreadyExistsException|BucketAlreadyExists)\b", str(error)):
                record.remove(name)
            raise


def create_stack(record: Record, suffix: str, template: pathlib.Path, parameters: dict[str, str]) -> str:
    name = f"{record.prefix}-{suffix}"
    values = json.dumps([{"ParameterKey": key, "ParameterValue": value} for key, value in parameters.items()])
    # The token lets the CLI retry the request. A rollback would only delay the cleanup.
    options = ["--client-request-token", name, "--disable-rollback", "--capabilities", "CAPABILITY_IAM", "CAPABILITY_AUTO_EXPAND"]
    command = ["cloudformation", "create-stack", "--stack-name", name, "--template-body", f"file://{template}", "--parameters", values]
    stack_id = json.loads(create(record, "stack", name, *command, *options))["StackId"]
    # Only the ID still finds a stack after its deletion.
    record.add("stack", stack_id, replaces=name)
    return stack_id


def wait_for_outputs(record: Record, stack_id: str) -> dict[str, str]:
    def finished_stack() -> Any:
        (stack,) = aws("cloudformation", "describe-stacks", "--stack-name", stack_id)["Stacks"]
        # On every poll, so that the logs can be saved if the user interrupts a deployment that hangs. The cleanup fetches them again.
        with contextlib.suppress(Failed):
            record.fetch_retained_resources(stack_id)
        return None if stack["StackStatus"].endswith("_IN_PROGRESS") else stack

    stack = wait_for("the stack", finished_stack, minutes=45)
    if stack["StackStatus"] != "CREATE_COMPLETE":
        raise Failed(first_failure(stack_id) or f"{stack['StackStatus']}: {stack.get('StackStatusReason')}")
    return {output["OutputKey"]: output["OutputValue"] for output in stack["Outputs"]}


def first_failure(stack_id: str) -> str:
    """If a nested stack has failed, only its own events have the reason."""
    for event in reversed(aws("cloudformation", "describe-stack-events", "--stack-name", stack_id)["StackEvents"]):
        if event.get("ResourceStatus") == "CREATE_FAILED":
            physical_id = event.get("PhysicalResourceId") or ""
            is_nested = ":cloudformation:" in physical_id and physical_id != stack_id
            return (is_nested and first_failure(physical_id)) or f"{event['LogicalResourceId']}: {event.get('ResourceStatusReason')}"
    return ""
