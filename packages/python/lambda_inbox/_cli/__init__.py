"""The command line: `python -m lambda_inbox`."""

import argparse
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NoReturn

from .. import Incomplete
from .._core.ground.migration_script import schema_name
from ..migrate import migrate, migration_script, migration_statement
from .init import add_init_options, init
from .init.add import add, define_add_options
from .invoke import invoke
from .output import EXIT_CLOSED_PIPE, tolerate_closed_pipe
from .prune import prune

PROGRAM = "python -m lambda_inbox"
# `make generate` writes this. A package that was copied into a function's zip has no metadata to read it from.
VERSION = "0.4.0"

# The commands that only inboxctl has.
OF_INBOXCTL = [
    "calls",
    "causes",
    "discard",
    "doctor",
    "env",
    "explain",
    "failures",
    "forget",
    "key",
    "outbox",
    "parked",
    "pause",
    "redrive",
    "relay",
    "release",
    "reopen",
    "resume",
    "status",
    "ui",
    "verify",
]


def main() -> int:
    stdout = tolerate_closed_pipe("stdout")
    tolerate_closed_pipe("stderr")
    return _run() or (EXIT_CLOSED_PIPE if stdout and stdout.has_lost_data else 0)


def _run() -> int:
    if len(sys.argv) > 1 and sys.argv[1] in OF_INBOXCTL:
        print(
            f'error: "{sys.argv[1]}" is part of inboxctl, which works for all languages: run `inboxctl {sys.argv[1]}`; '
            "docs/guide/installing.md in the project's repository says how to install it",
            file=sys.stderr,
        )
        return 2
    arguments = _parser().parse_args()
    try:
        if arguments.command == "init":
            return init(arguments)
        if arguments.command == "add":
            return add(arguments)
        if arguments.command == "invoke":
            return invoke(arguments.file, arguments.handler)
        if arguments.command == "prune":
            return prune(arguments)
        if arguments.command == "sandbox":
            return _sandbox(arguments)
        if arguments.print_statement:
            _write(migration_statement())
        else:
            _write(migration_script() if arguments.print else _migrate())
        return 0
    except Exception as error:  # noqa: BLE001 - each driver has its own errors
        kind = "" if type(error) in (RuntimeError, Incomplete) else f"{type(error).__name__}: "
        print(f"error: {kind}{error}", file=sys.stderr)
        return 1 if isinstance(error, Incomplete) else 3


class _Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        self.exit(2, f"error: {message}\nFor the commands and options, run `{self.prog} --help`.\n")


def _parser() -> argparse.ArgumentParser:
    parser = _Parser(
        PROGRAM,
        epilog="Set LAMBDA_INBOX_SCHEMA to use a schema other than lambda_inbox. "
        "The sandbox downloads PostgreSQL if it finds none. To use your own, set POSTGRES_BIN to its folder. "
        "Exit codes: 0 success, 1 a message would be redelivered, 2 invalid arguments, 3 the command failed, "
        "141 success, but the output's pipe was closed",
    )
    parser.add_argument("-V", "--version", action="version", version=f"lambda-inbox {VERSION}", help="print the version")
    commands = parser.add_subparsers(title="commands", dest="command", required=True)

    def command(name: str, text: str) -> argparse.ArgumentParser:
        return commands.add_parser(name, help=text, description=text)

    add_init_options(command("init", "generate a project with a handler, a test and a deployment"))
    define_add_options(command("add", "add the migration, the prune and the alarms to the SAM project in this folder"))
    one = command("migrate", "create or upgrade the tables in DATABASE_URL, with your psycopg, psycopg2 or asyncpg")
    one.add_argument("--print", action="store_true", help="change nothing, and print a script for psql")
    one.add_argument(
        "--print-statement", action="store_true", help="change nothing, and print one statement without BEGIN and COMMIT, for a migration tool"
    )
    one = command("prune", "delete old keys, failures and sent messages in DATABASE_URL, without confirmation")
    one.add_argument(
        "--consumer",
        metavar="NAME",
        dest="consumers",
        action="append",
        help="the consumer to prune, or '*' for all; can be repeated (default: LAMBDA_INBOX_PRUNE_CONSUMERS)",
    )
    one.add_argument(
        "--retention", metavar="TIME", help="how long to keep keys, such as 28d; 12 hours are added (default: LAMBDA_INBOX_RETENTION)"
    )
    one.add_argument(
        "--source-retention",
        metavar="TIME",
        help="how long a message can be redelivered, such as 18d (default: LAMBDA_INBOX_SOURCE_RETENTION)",
    )
    one.add_argument("--dry-run", action="store_true", help="count the rows, and delete nothing")
    one = command("invoke", "run your function with the event in FILE, and print each outcome")
    one.add_argument("file", metavar="FILE", type=Path)
    one.add_argument(
        "--handler", metavar="NAME", default="index.handler", help="the handler, in Lambda's notation (default: %(default)s)"
    )
    one = command("sandbox", "write a sample function here, start a throwaway Postgres, and print its URL")
    one.add_argument("--no-sample", action="store_true", help="only start the database, without the sample function and table")
    one.add_argument("--stop", action="store_true", help="stop this folder's Postgres, and delete its data")
    return parser


def _write(text: str) -> None:
    """Writes bytes, because on Windows a text stream would change the line ends and the encoding of the SQL."""
    sys.stdout.buffer.write(text.encode())
    sys.stdout.buffer.flush()


def _migrate() -> str:
    before, after = migrate()
    result = f"were up to date: version {after}" if before == after else f"went from version {before} to {after}"
    return f"The tables in {schema_name()} {result}.\n"


def _sandbox(arguments: argparse.Namespace) -> int:
    if not shutil.which("bash"):
        raise RuntimeError("the sandbox needs bash (on Windows, use WSL)")
    text, sample = (Path(__file__).with_name(name).read_text("utf-8") for name in ("sandbox.sh", "sample.py"))
    files = [] if arguments.no_sample else ["index.py", sample]
    code = subprocess.call(["bash", "-c", text, f"{PROGRAM} sandbox", "stop" if arguments.stop else "start", *files])
    return code if code in (0, EXIT_CLOSED_PIPE) else 3
