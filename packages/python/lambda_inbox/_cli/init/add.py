"""The command `add`. It reads no template, so it prints lines that suit any project. The Node package has the same command."""

from __future__ import annotations

import argparse
import math
import re
import sys
from pathlib import Path

from .origin import Origin, find_origin
from .render import render_templates
from .write import write

TEMPLATES = ("sam/inbox.yaml", "sam/alarms.yaml", "sam/operate/", "add/")
LOGICAL_ID = r"[A-Za-z0-9]+"
DESTINATION_ARN = r"arn:[\w-]+:(sqs|sns):[\w:.-]+"
# In seconds. Lambda allows the longer timeout only on Managed Instances.
ASSUMED_TIMEOUT, LONGEST_TIMEOUT = 900, 5400
# In seconds. Below this timeout, the time that the inbox reserves is a noticeable part of it.
SHORT_TIMEOUT = 10
# In seconds. A failing message blocks its FIFO group for just over four days.
FIFO_WAIT = 360_000


def define_add_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("name", metavar="CONSUMER", help="the name that your handler passes to its inbox")
    parser.add_argument("--function", metavar="ID", help="the function's logical ID in your template")
    parser.add_argument("--queue", metavar="ID", help="the logical ID of the queue that it reads")
    parser.add_argument("--timeout", metavar="SECONDS", help=f"the function's Timeout (default: {ASSUMED_TIMEOUT})")
    parser.add_argument("--fifo", action="store_true", help="the queue is a FIFO queue")
    parser.add_argument(
        "--publish-to",
        metavar="ID|ARN",
        action="append",
        default=[],
        help="a queue or topic that the handler publishes to; can be repeated",
    )
    parser.add_argument("--from", dest="place", help="as for init")
    parser.set_defaults(refuse=parser.error)


def add(arguments: argparse.Namespace) -> int:
    if problem := _problem_with(arguments):
        arguments.refuse(problem)
    has_files, alarms = Path("inbox/inbox.yaml").exists(), Path("inbox/alarms.yaml")
    timeout = int(arguments.timeout or ASSUMED_TIMEOUT)
    facts = {
        "fifo" if arguments.fifo else "sqs": True,
        "publishes": arguments.publish_to,
        "has-timeout": arguments.timeout,
        "short-timeout": timeout < SHORT_TIMEOUT,
        "has-files": has_files,
        "fixed-periods": alarms.exists() and b"!Ref EvaluationPeriods" not in alarms.read_bytes(),
    }
    words = {"add", "on-postgres", "python", *(word for word, is_true in facts.items() if is_true)}
    values = {
        "name": arguments.name,
        "function": arguments.function or "YOUR_FUNCTION",
        "queue": arguments.queue or "YOUR_QUEUE",
        "dlq": f"{arguments.queue}DeadLetters" if arguments.queue else "YOUR_DLQ",
        "destinations": _arn_list(arguments.publish_to),
        # `sam build` needs the matching interpreter, and the user has this one.
        "runtime": f"python3.{sys.version_info.minor}",
        **_queue_settings(timeout, arguments.fifo),
    }
    origin = Origin() if has_files else find_origin(arguments.place)
    project = render_templates(TEMPLATES, words, values, origin)
    if has_files:
        print("Kept the existing files in inbox.")
    else:
        print("Wrote inbox:", *write("inbox", project.files, origin.dist, project.vendor, "rename or remove them"), sep="\n  ")
    print(f"\n{project.next}", end="")
    return 0


def _problem_with(arguments: argparse.Namespace) -> str | None:
    timeout = arguments.timeout
    if not re.fullmatch(r"(?a)[\w.:/-]{1,128}", arguments.name):
        return "a consumer's name has up to 128 letters, digits and - _ . : /"
    if any(name is not None and not re.fullmatch(LOGICAL_ID, name) for name in (arguments.function, arguments.queue)):
        return "--function and --queue take a logical ID of your template, which has only letters and digits"
    if timeout is not None and not (re.fullmatch(r"[1-9][0-9]{0,3}", timeout) and int(timeout) <= LONGEST_TIMEOUT):
        return f"--timeout takes the function's Timeout in seconds, from 1 to {LONGEST_TIMEOUT}"
    if not all(re.fullmatch(f"(?a){LOGICAL_ID}|{DESTINATION_ARN}", name) for name in arguments.publish_to):
        return "--publish-to takes the logical ID or the ARN of a queue or topic"
    return None


def _queue_settings(timeout: int, is_fifo: bool) -> dict[str, str]:
    # SQS allows 1,000 receives, so each must take at least 360 seconds on a FIFO queue. The count must be even.
    visibility = max(6 * timeout, 360 if is_fifo else 300)
    receives = 2 * math.ceil(FIFO_WAIT / (2 * visibility)) if is_fifo else 22
    # Two alarms must look back over three visibility timeouts. Their period is 300 seconds, and CloudWatch allows a day.
    periods = min(288, math.ceil(visibility / 100))
    return {"visibility": str(visibility), "receives": str(receives), "needed_periods": str(periods)}


def _arn_list(destinations: list[str]) -> str:
    arns = [f"!GetAtt {name}.Arn" if re.fullmatch(LOGICAL_ID, name) else f'"{name}"' for name in destinations]
    return arns[0] if len(arns) == 1 else f'!Join [",", [{", ".join(arns)}]]'
