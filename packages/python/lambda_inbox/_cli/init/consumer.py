"""Describes a user's SQS consumer in the words and values of the templates of `add`."""

from __future__ import annotations

import math
import re

from .mappings import find_mappings, missing_lines
from .outline import entries, has_type, reference, value, without_comments

LANGUAGES = {"nodejs": "typescript", "python": "python", "provided": "rust"}
# In seconds. SQS keeps messages for four days by default.
DEFAULT_RETENTION, LONGEST_RETENTION = 345_600, 1_209_600
# A failing message blocks its FIFO group for just over four days. SQS allows 1,000 receives, so each must take at least 360 seconds.
FIFO_WAIT = 360_000


def describe_consumer(template: str, function: str | None, destinations: list[str]) -> tuple[set[str], dict[str, str]]:
    template = without_comments(template)
    resources = entries(template, "Resources")
    mappings = find_mappings(resources, function)
    function = mappings[0].function
    settings = resources[function] + entries(template, "Globals").get("Function", "")
    sources = [reference(mapping.text, "(?:Queue|EventSourceArn)") for mapping in mappings]
    window = _number(mappings[0].text, "MaximumBatchingWindowInSeconds", 0)
    words, values = _describe_queue(resources, sources[0], 6 * _number(settings, "Timeout", 3) + window)

    if not destinations:
        used = re.findall(r"(?:Ref|GetAtt|\$\{)\W*(\w+)", settings)
        others = (*sources, values["dlq"], *(reference(settings, key) for key in ("TargetArn", "Destination", "Topic")))
        destinations = [name for name in resources if name in used and name not in others and _arn(resources, name)]
    arns = [name if re.fullmatch(r"arn:[\w:.-]+", name) else _arn(resources, name) for name in destinations]
    if not all(arns):
        raise RuntimeError("--publish-to takes an ARN, or the logical ID of a queue or topic in the template")

    runtime, alias = value(settings, "Runtime"), value(settings, "AutoPublishAlias")
    values["condition"] = entries(resources[function]).get("Condition", "").strip(" \n\"',")
    facts = {
        "x86_64": value(settings, "Architectures") != "arm64",
        "in-vpc": value(settings, "VpcConfig"),
        "own-role": "Role" in entries(resources[function], "Properties"),
        "has-build-method": value(settings, "BuildMethod"),
        "needs-connection": not re.search(r"\b(DB_|PG[A-Z_]|RDS_)|DATABASE|POSTGRES|LAMBDA_INBOX_DB_", settings),
        "publishes": arns,
        "conditional": values["condition"],
        "long-retention": len(sources) > 1,
    }
    language = next((language for prefix, language in LANGUAGES.items() if runtime.startswith(prefix)), "python")
    words |= {"add", "on-postgres", language, *(word for word, is_true in facts.items() if is_true)}
    # `sam build` needs the matching Python, which the user only has for their own runtime.
    values |= {"runtime": runtime} if re.fullmatch(r"python3\.(9|\d\d)", runtime) else {}
    values["alias"] = f":{alias}" if alias and alias not in entries(template, "Parameters") else ""
    values["destinations"] = arns[0] if len(arns) == 1 else f"""!Join [",", [{", ".join(arns)}]]"""
    return words, values | {"function": function, "mappings": missing_lines(mappings)}


def _describe_queue(resources: dict[str, str], name: str, advised_visibility: int) -> tuple[set[str], dict[str, str]]:
    """A setting that isn't a plain number is assumed to be high enough, and such a retention to be the longest."""
    queue = resources.get(name, "")
    is_local = has_type(queue, "AWS::SQS::Queue")
    lacks_dlq = is_local and "RedrivePolicy" not in queue
    dlq_name = f"{name}DeadLetters" if lacks_dlq else reference(queue, "deadLetterTargetArn")
    dlq = resources.get(dlq_name, "")
    has_local_dlq = lacks_dlq or has_type(dlq, "AWS::SQS::Queue")
    is_fifo = value(queue, "FifoQueue").lower() == "true"
    needed = max(360 if is_fifo else 190, advised_visibility)
    visibility = max(needed, _number(queue, "VisibilityTimeout", 0))
    # The count must be even.
    receives = 2 * math.ceil(FIFO_WAIT / (2 * visibility)) if is_fifo else 22
    retains_default_or_less = is_local and _is_below(queue, "MessageRetentionPeriod", DEFAULT_RETENTION, DEFAULT_RETENTION + 1)
    facts = {
        "fifo" if is_fifo else "sqs": True,
        "external-queue": not is_local,
        "external-dlq": not has_local_dlq,
        "no-dlq": lacks_dlq,
        "short-visibility": is_local and _is_below(queue, "VisibilityTimeout", 30, needed),
        "short-retention": is_fifo and _is_below(queue, "MessageRetentionPeriod", DEFAULT_RETENTION, LONGEST_RETENTION),
        "few-receives": lacks_dlq or _is_below(queue, "maxReceiveCount", receives, receives),
        "short-dlq": has_local_dlq and _is_below(dlq, "MessageRetentionPeriod", DEFAULT_RETENTION, LONGEST_RETENTION),
        "long-retention": is_fifo or not retains_default_or_less,
    }
    # Two alarms must look back over three visibility timeouts. Their period is 300 seconds, and CloudWatch allows a day.
    periods = min(288, max(3, math.ceil(visibility / 100)))
    values = {"queue": name, "dlq": dlq_name, "visibility": str(needed), "receives": str(receives), "periods": str(periods)}
    return {word for word, is_true in facts.items() if is_true}, values


def _arn(resources: dict[str, str], name: str) -> str:
    """Returns the expression for the ARN of a queue or topic, or an empty string for any other resource."""
    resource = resources.get(name, "")
    if has_type(resource, "AWS::SQS::Queue"):
        return f"!GetAtt {name}.Arn"
    return f"!Ref {name}" if has_type(resource, "AWS::SNS::Topic") else ""


def _number(text: str, key: str, fallback: int) -> int:
    word = value(text, key)
    return int(word) if word.isdigit() else fallback


def _is_below(text: str, key: str, default: int, limit: int) -> bool:
    return _number(text, key, limit if value(text, key) else default) < limit
