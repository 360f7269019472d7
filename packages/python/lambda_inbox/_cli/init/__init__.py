"""The command `init`. inboxctl and the Node package have it too, and write the same bytes."""

import argparse
import os
import re

from .origin import find_origin
from .render import render
from .write import write

BROKERS = ["kafka", "rabbitmq", "activemq"]

# The first of each is the default.
CHOICES = {
    "tool": ["sam", "cdk", "terraform"],
    "source": ["sqs", "fifo", "kinesis", "dynamodb", *BROKERS],
    "store": ["postgres", "dynamodb"],
    "language": ["python", "typescript", "rust"],
}

# The name must suit AWS, npm and cargo, and differ from the project's dependency.
NAME = r"(?!lambda-inbox$)(?=.{1,40}$)[a-z][a-z0-9]*(-[a-z0-9]+)*"


def add_init_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("folder", metavar="FOLDER", nargs="?", default=".", help="the folder to create the project in (default: .)")
    parser.add_argument("--name", help="the consumer's name (default: the folder's name)")
    for option, allowed in CHOICES.items():
        parser.add_argument(f"--{option}", choices=allowed, default=allowed[0], help="default: %(default)s")
    parser.add_argument(
        "--from",
        dest="place",
        help="lambda-inbox's git URL, or `make dist` output (default: this tool's install source, or INBOX_REPO)",
    )
    parser.set_defaults(refuse=parser.error)


def init(arguments: argparse.Namespace) -> int:
    folder, name = arguments.folder, arguments.name
    if name is None:
        name = "-".join(re.findall(r"[a-zA-Z0-9]+", os.path.basename(os.path.abspath(folder)))).lower()
    if arguments.store == "dynamodb" and arguments.source not in ("sqs", "fifo"):
        arguments.refuse(
            f"the inbox on DynamoDB reads only SQS, not --source {arguments.source}: give --source sqs or fifo, or --store postgres"
        )
    if arguments.source in BROKERS and arguments.tool != "sam":
        arguments.refuse(f"only the SAM template supports {arguments.source}: give --tool sam")
    if not re.fullmatch(NAME, name):
        arguments.refuse(
            f'"{name}" cannot be the consumer\'s name: give --name a value of up to 40 lower-case letters, digits and hyphens, '
            "such as payments. It must begin with a letter, and not be lambda-inbox"
        )

    origin = find_origin(arguments.place)
    project = render(name, arguments.language, arguments.tool, arguments.source, arguments.store, origin, folder)
    paths = write(folder, project.files, origin.dist, project.vendor, "name a new folder")

    print(f'Wrote the consumer "{name}":', *paths, sep="\n  ")
    where = "" if folder == "." else f"in {folder}, "
    print(f"\nNext, {where}install, test and deploy it:\n{project.next}", end="")
    return 0
