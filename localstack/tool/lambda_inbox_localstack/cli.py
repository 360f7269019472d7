"""Deploys a SAM or CDK template to LocalStack with a new Postgres database, runs a command, and removes everything.

The command gets each stack output, each ...FunctionName output of a nested stack, and each queue's URL (under its
logical ID) as an environment variable. It also gets the database as DATABASE_URL, and the program `inbox-stack`,
which sends a message and waits for its result. Without a command, the stack stays up until Ctrl-C.

The database is created on the server in DATABASE_URL if that is on localhost, and otherwise on a temporary server.
The exit code is the command's, or 3 if the stack could not be set up.
"""

import argparse
import json
import os
import re
import shlex
import shutil
import sys
import tempfile
from contextlib import ExitStack
from importlib.metadata import version
from pathlib import Path
from typing import NoReturn

from . import Failure, database, deployment, emulator, logs, processes, runtimes, say, usage
from .template import Packager

# Variables that could direct a client to the user's real account or database.
HIDDEN = ("AWS_", "LAMBDA_INBOX_DB_", "PGHOST", "PGSERVICE")
NO_PROFILES = dict.fromkeys(["AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "BOTO_CONFIG"], os.devnull)


def main() -> int:
    arguments = _parse_arguments()
    _isolate_environment()
    with processes.cleanup() as cleanup:
        state = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="inbox-stack-", ignore_cleanup_errors=True)))
        log = state / "functions.log"
        log.touch()
        try:
            code = _run(arguments, state, cleanup)
        except Failure as failure:
            logs.print_errors(log)
            say(f"error: {failure}")
            return 3
        if code:
            logs.print_errors(log)
        say(f"The command exited with code {code}. Cleaning up ...")
        return code


def _run(arguments: argparse.Namespace, state: Path, cleanup: ExitStack) -> int:
    _install_client(state / "bin")
    if arguments.command and not shutil.which(arguments.command[0]):
        raise Failure(f"the command {arguments.command[0]} was not found. Install it, or give its path.")
    builds = {Path(os.path.abspath(arguments.template.parent / uri)): Path(build) for uri, build in arguments.code}
    templates = {}
    for number, path in enumerate(arguments.before, 1):
        stack = "before" if number == 1 else f"before{number}"
        templates[stack] = Packager(state / stack, {}).package(path)
    templates[deployment.STACK] = Packager(state / "code", builds).package(arguments.template)
    parameters = deployment.choose_parameters(templates, dict(arguments.parameter))

    login = cleanup.enter_context(database.temporary(state))
    say("Starting LocalStack ...")
    settings = runtimes.prepare(state) | {"INBOX_STACK": str(state), "INBOX_STACK_DATABASE": json.dumps(login)}
    variables = cleanup.enter_context(emulator.running(state, arguments.region, **settings)) | NO_PROFILES
    os.environ.update(variables)

    say(f"Deploying {arguments.template} ...")
    secrets = [login["password"], *deployment.no_echo_values(templates, parameters)]
    try:
        outputs = deployment.deploy(templates, parameters, login)
    except Failure as failure:
        raise Failure(logs.mask(str(failure), secrets)) from None
    finally:
        logs.print_distinct(state / "deployment.log", secrets)
    deployment.migrate(templates[deployment.STACK], outputs, state)
    say("Starting the functions ...")
    deployment.start_functions(templates[deployment.STACK])

    variables |= outputs | {"DATABASE_URL": login["url"], "INBOX_STACK": str(state)}
    if not arguments.command:
        _stay_up(state, outputs, variables)
    say(f"Running {Path(arguments.command[0]).name} ...")
    return processes.run(arguments.command, os.environ | variables)


def _stay_up(state: Path, outputs: dict[str, str], variables: dict[str, str]) -> NoReturn:
    # The variables go into a file, because they include the database's password.
    lines = [
        f"unset INBOX_STACK $(env | grep -oE '^({'|'.join(HIDDEN)})[A-Z0-9_]*')",
        *(f"export {name}={shlex.quote(value)}" for name, value in variables.items()),
        f'export PATH={shlex.quote(str(state / "bin"))}:"$PATH"\n',
    ]
    (state / "env").write_text("\n".join(lines))
    queues = [f'"${name}"' for name, value in outputs.items() if "/queue/" in value and deployment.is_consumed(value)]
    say(f"""
The stack is up. Its queues and outputs are {", ".join(outputs) or "empty"}.
To send a message, run this in another shell, with a body that your handler accepts:

  . {shlex.quote(str(state / "env"))}
  inbox-stack send {min(queues, key=len, default="QUEUE_URL")} '{{"id": "p-1", "account": "ann", "amount": 30}}'

Following the functions' logs. Press Ctrl-C to remove the stack.""")
    logs.follow(state / "functions.log")


def _isolate_environment() -> None:
    for name in list(os.environ):
        if name.startswith(HIDDEN):
            del os.environ[name]
    # uvx puts our own environment first, where it would hide the project's Python.
    if "UV" in os.environ and os.environ.get("VIRTUAL_ENV") != sys.prefix:
        os.environ["PATH"] = os.pathsep.join(sorted(os.get_exec_path(), key=lambda folder: folder == f"{sys.prefix}/bin"))


def _install_client(folder: Path) -> None:
    folder.mkdir()
    program = folder / "inbox-stack"
    program.write_text(f'#!/bin/sh\nexec {shlex.quote(sys.executable)} -I -m lambda_inbox_localstack.client "$@"\n')
    program.chmod(0o755)
    os.environ["PATH"] = os.pathsep.join([str(folder), *os.get_exec_path()])


def _parse_arguments() -> argparse.Namespace:
    def pair(text: str) -> tuple[str, str]:
        name, equals, value = text.partition("=")
        if not name or not equals:
            raise argparse.ArgumentTypeError("expected two values joined by =")
        return name, value

    parser = argparse.ArgumentParser(
        "lambda-inbox-localstack", description=__doc__, epilog=usage.TOOL, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--version", action="version", version=f"%(prog)s {version(parser.prog)}")
    found = next(filter(os.path.exists, ["template.yaml", "template.yml", "template.json"]), "template.yaml")
    parser.add_argument("--template", type=Path, default=found, metavar="FILE", help="the template (default: template.yaml, .yml or .json)")
    before = "a template to deploy first, with what your other stacks provide (repeatable)"
    parser.add_argument("--before", type=Path, action="append", default=[], metavar="FILE", help=before)
    parser.add_argument("--region", default=emulator.REGION, help="the AWS Region (default: %(default)s)")
    for option, metavar, text in [
        ("--parameter", "NAME=VALUE", "a parameter; {url}, {host}, {port}, {dbname}, {username}, {password} and {secret} are filled in"),
        ("--code", "CODE_URI=BUILD", "take the code at or below CODE_URI from BUILD, as in target/lambda=target/debug"),
    ]:
        parser.add_argument(option, type=pair, action="append", default=[], metavar=metavar, help=f"{text} (repeatable)")
    parser.add_argument("command", nargs=argparse.REMAINDER, help="the test command and its arguments")
    arguments = parser.parse_args()
    if not re.fullmatch(r"[a-z]+(-[a-z]+)+-\d", arguments.region):
        parser.error("--region needs the name of an AWS Region, such as us-east-1")
    if arguments.command[:1] == ["--"]:
        del arguments.command[0]
    return arguments
