"""Finds the SQS consumer in a user's SAM template, and describes it in the words and values of the templates of `add`."""

from __future__ import annotations

import re
from typing import NamedTuple

from .outline import entries, has_type, reference, value, without_comments

LANGUAGES = {"nodejs": "typescript", "python": "python", "provided": "rust"}
FLAG = "FunctionResponseTypes: [ReportBatchItemFailures]"
# In seconds. SQS keeps messages for four days by default.
DEFAULT_RETENTION, LONGEST_RETENTION = 345_600, 1_209_600


class Mapping(NamedTuple):
    """An SQS event of a function, or else a resource of its own."""

    function: str
    name: str
    is_event: bool
    text: str


def describe_consumer(template: str, function: str | None, destinations: list[str]) -> tuple[set[str], dict[str, str]]:
    template = without_comments(template)
    resources = entries(template, "Resources")
    mappings = _mappings_of(resources, function)
    function = mappings[0].function
    settings = resources[function] + entries(template, "Globals").get("Function", "")
    sources = [reference(mapping.text, "(?:Queue|EventSourceArn)") for mapping in mappings]
    words, values = _describe_queue(resources, sources[0], 6 * _number(settings, "Timeout", 3) + _number(mappings[0].text, "MaximumBatchingWindowInSeconds", 0))

    if not destinations:
        properties = entries(resources[function], "Properties")
        used = re.findall(r"(?:Ref|GetAtt|\$\{)\W*(\w+)", properties.get("Environment", "") + properties.get("Policies", ""))
        destinations = [name for name in resources if name in used and name not in (*sources, values["dlq"]) and _arn(resources, name)]
    arns = [_arn(resources, name) for name in destinations]
    if not all(arns):
        raise RuntimeError("--publish-to takes the logical ID of a queue or topic in the template")

    runtime = value(settings, "Runtime")
    language = next((language for prefix, language in LANGUAGES.items() if runtime.startswith(prefix)), None)
    facts = {
        "x86_64": value(settings, "Architectures") != "arm64",
        "in-vpc": value(settings, "VpcConfig"),
        "own-role": value(settings, "Role"),
        "sam-builds": value(settings, "BuildMethod"),
        "unconnected": not re.search("DATABASE|DB_|_DB|PGHOST|POSTGRES|SECRET", settings),
        "publishes": arns,
    }
    words |= {"add", "on-postgres", language or "python", *(word for word, is_true in facts.items() if is_true)}
    values |= {"runtime": runtime} if language else {}
    values["destinations"] = arns[0] if len(arns) == 1 else f"""!Join [",", [{", ".join(arns)}]]"""
    return words, values | {"function": function, "mappings": _flag_lines(mappings)}


def _mappings_of(resources: dict[str, str], function: str | None) -> list[Mapping]:
    mappings = []
    for name, resource in resources.items():
        for event, text in entries(resource, "Properties", "Events").items():
            if has_type(text, "SQS"):
                mappings.append(Mapping(name, event, True, text))
        if has_type(resource, "AWS::Lambda::EventSourceMapping") and not value(resource, "(?:StartingPosition|Queues)"):
            mappings.append(Mapping(reference(resource, "FunctionName"), name, False, resource))
    functions = [name for name in resources if any(mapping.function == name for mapping in mappings)]
    if not functions:
        raise RuntimeError("no function in the template reads an SQS queue: add an SQS event in block style, or give another --template")
    if (function is None and len(functions) > 1) or (function is not None and function not in functions):
        raise RuntimeError(f"give --function one of the functions that read an SQS queue: {', '.join(functions)}")
    return [mapping for mapping in mappings if mapping.function == (function or functions[0])]


def _flag_lines(mappings: list[Mapping]) -> str:
    """The variable covers all of a function's mappings, so each of them needs the flag."""
    events = [f"        {mapping.name}:\n          Properties:\n            {FLAG}" for mapping in mappings if mapping.is_event]
    resources = [f"  {mapping.name}:\n    Properties:\n      {FLAG}" for mapping in mappings if not mapping.is_event]
    return "\n".join((["      Events:", *events] if events else []) + resources)


def _describe_queue(resources: dict[str, str], name: str, advised_visibility: int) -> tuple[set[str], dict[str, str]]:
    """A setting that isn't a plain number is never called too low, and its retention counts as the longest."""
    queue = resources.get(name, "")
    is_local = has_type(queue, "AWS::SQS::Queue")
    lacks_dlq = is_local and "RedrivePolicy" not in queue
    dlq_name = f"{name}DeadLetters" if lacks_dlq else reference(queue, "deadLetterTargetArn")
    dlq = resources.get(dlq_name, "")
    has_local_dlq = lacks_dlq or has_type(dlq, "AWS::SQS::Queue")
    needed = max(190, advised_visibility)
    facts = {
        "fifo" if value(queue, "FifoQueue").lower() == "true" else "sqs": True,
        "external-queue": not is_local,
        "external-dlq": not has_local_dlq,
        "no-dlq": lacks_dlq,
        "short-visibility": is_local and _is_below(queue, "VisibilityTimeout", 30, needed),
        "few-receives": lacks_dlq or _is_below(queue, "maxReceiveCount", 22, 22),
        "short-dlq": has_local_dlq and _is_below(dlq, "MessageRetentionPeriod", DEFAULT_RETENTION, LONGEST_RETENTION),
        "long-retention": not (is_local and _is_below(queue, "MessageRetentionPeriod", DEFAULT_RETENTION, DEFAULT_RETENTION + 1)),
    }
    # Two alarms must look back over three visibility timeouts. Their period is 300 seconds, and CloudWatch allows a day.
    periods = min(288, max(3, -(-max(needed, _number(queue, "VisibilityTimeout", 0)) // 100)))
    values = {"queue": name, "dlq": dlq_name, "visibility": str(needed), "periods": str(periods)}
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
