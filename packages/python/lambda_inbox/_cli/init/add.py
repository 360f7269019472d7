"""The command `add`. inboxctl and the Node package have it too, with the same results."""

from __future__ import annotations

import argparse
import os
import re
from pathlib import Path

from .consumer import describe_consumer
from .origin import find_origin
from .render import render_templates
from .write import write

TEMPLATES = ("sam/inbox.yaml", "sam/alarms.yaml", "sam/operate/", "add/")


def define_add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("name", metavar="CONSUMER", help="the name that your handler passes to its inbox")
    parser.add_argument("--template", metavar="FILE", help="your SAM template (default: template.yaml, .yml or .json)")
    parser.add_argument("--function", metavar="ID", help="the consumer's logical ID, if several functions read SQS queues")
    parser.add_argument(
        "--publish-to",
        metavar="ID|ARN",
        action="append",
        default=[],
        help="a queue or topic that the handler publishes to; can be repeated (default: those that it refers to)",
    )
    parser.add_argument("--from", dest="place", help="as for init")
    parser.set_defaults(refuse=parser.error)


def add(arguments: argparse.Namespace) -> int:
    if not re.fullmatch(r"(?a)[\w.:/-]{1,128}", arguments.name):
        arguments.refuse("a consumer's name has up to 128 letters, digits and - _ . : /")
    template = arguments.template or next(filter(os.path.exists, ["template.yaml", "template.yml", "template.json"]), "template.yaml")
    if not os.path.isfile(template):
        raise RuntimeError(f"{template} was not found: run this in your SAM project's folder, or give --template")
    words, values = describe_consumer(Path(template).read_text("utf-8-sig"), arguments.function, arguments.publish_to)
    origin = find_origin(arguments.place)
    project = render_templates(TEMPLATES, words, values | {"name": arguments.name, "template": template}, origin)
    folder = os.path.join(os.path.dirname(template), "inbox")
    if os.path.exists(os.path.join(folder, "inbox.yaml")):
        print(f"Kept the existing files in {folder}.")
    else:
        print(f"Wrote {folder}:", *write(folder, project.files, origin.dist, project.vendor, "rename or remove them"), sep="\n  ")
    print(f"\n{project.next}", end="")
    return 0
