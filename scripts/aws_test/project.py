"""Generates and builds the projects that the test deploys. Nothing here calls AWS."""

import os
import pathlib
import shutil
import subprocess

from .commands import INBOXCTL, ROOT, TARGET, Failed, run

# The source of each project. The name of its stack ends with the key.
SOURCES = {"sqs": "sqs", "fifo": "fifo", "blocked": "fifo"}


def build_projects(folder: pathlib.Path, names: list[str]) -> dict[str, pathlib.Path]:
    """Returns the folder of each project by its name. All get lambda-inbox from the last commit."""
    if "INBOXCTL" not in os.environ:
        build(["cargo", "build", "--locked", "-p", "inboxctl"], ROOT, TARGET)
    projects = {name: folder / f"payments-{name}" for name in names}
    for name, project in projects.items():
        run(INBOXCTL, "init", project, "--source", SOURCES[name], "--from", ROOT.as_uri())
        add_evidence(project)
        make_database_disposable(project)
        deny_console_redrive(project)
        if name == "fifo":
            enable_poison_retry(project)
        command = ["cargo-lambda", "lambda", "build", "--release", "--arm64", "--lambda-dir", f"{project}/target/lambda"]
        build(command, project, TARGET / "deploy-rust")
    return projects


def add_evidence(project: pathlib.Path) -> None:
    shutil.copy(pathlib.Path(__file__).with_name("evidence.rs"), project / "src")
    replace(project / "src/main.rs", "use serde::Deserialize;\n", "use serde::Deserialize;\n\nmod evidence;\n")
    service = "lambda_runtime::tower::util::MapRequest::new(inbox.handler(evidence::save), evidence::log_batch)"
    replace(project / "src/main.rs", "inbox.handler(save)", service)
    replace(project / "schema.sql", "    id text NOT NULL,\n", "    position bigserial,\n    id text NOT NULL,\n")


def make_database_disposable(project: pathlib.Path) -> None:
    """One call then deletes the database without leaving a snapshot, even while it is being created."""
    replace(project / "database.yaml", "DeletionProtection: true", "DeletionProtection: false")
    replace(project / "database.yaml", "DeletionPolicy: Snapshot", "DeletionPolicy: Delete")


def deny_console_redrive(project: pathlib.Path) -> None:
    """Adds the statement with which the repository's template.yaml protects its DLQ."""
    statement = '{ Effect: Deny, Principal: "*", Action: "sqs:StartMessageMoveTask", Resource: !GetAtt DeadLetters.Arn }'
    policy = f"""
  DeadLettersPolicy:
    Type: AWS::SQS::QueuePolicy
    Properties:
      Queues: [!Ref DeadLetters]
      PolicyDocument: {{ Version: "2012-10-17", Statement: [{statement}] }}
"""
    replace(project / "template.yaml", "\nResources:\n", f"\nResources:{policy}")


def enable_poison_retry(project: pathlib.Path) -> None:
    """Follows "Poison messages" in the project's README, with batches in which other messages wait behind the poison message."""
    replace(project / "template.yaml", "BatchSize: 1 ", "BatchSize: 10 ")
    probes = '          LAMBDA_INBOX_PROBES: "on"\n'
    replace(project / "template.yaml", probes, f'{probes}          LAMBDA_INBOX_POISON_RETRY_S: "1"\n')
    actions = "sqs:DeleteMessage, sqs:GetQueueAttributes"
    replace(project / "template.yaml", actions, f"{actions}, sqs:ChangeMessageVisibility")


def replace(file: pathlib.Path, old: str, new: str) -> None:
    text = file.read_text()
    if text.count(old) != 1:
        raise Failed(f"the generated {file.name} must contain {old!r} exactly once")
    file.write_text(text.replace(old, new))


def build(command: list[str], folder: pathlib.Path, target: pathlib.Path) -> None:
    environment = {**os.environ, "CARGO_TARGET_DIR": str(target)}
    if subprocess.run(command, cwd=folder, env=environment, stdin=subprocess.DEVNULL, check=False).returncode != 0:
        raise Failed(f"{command[0]} failed; its errors are above")
