"""Finds the SQS consumer in a user's SAM template, and the event source mappings that invoke it."""

from __future__ import annotations

from typing import NamedTuple

from .outline import entries, has_type, reference, value

FLAG = "FunctionResponseTypes: [ReportBatchItemFailures]"
LIMIT = "ScalingConfig: { MaximumConcurrency: 10 } # Each invocation holds connections to the database."


class Mapping(NamedTuple):
    """An event of a function, or else a resource of its own. `function` is empty if the template doesn't plainly name it."""

    function: str
    name: str
    is_event: bool
    text: str


def find_mappings(resources: dict[str, str], chosen: str | None) -> list[Mapping]:
    """Returns at least one mapping. The variable that `add` prints covers all of a function's mappings, so none may be missed."""
    mappings = []
    for name, resource in resources.items():
        events = entries(resource, "Properties").get("Events", "")
        if has_type(events.partition("\n")[0], "SQS"):
            raise RuntimeError(f"write the Events of {name} in block style, with each event on its own line")
        for event, text in entries(events).items():
            if has_type(text, "SQS") or not value(text, "Type"):
                mappings.append(Mapping(name if value(text, "Type") else "", event, True, text))
        if has_type(resource, "AWS::Lambda::EventSourceMapping") and not value(resource, "(?:StartingPosition|Queues)"):
            mappings.append(Mapping(_function_of(resources, resource), name, False, resource))
    if unclear := next((mapping for mapping in mappings if not mapping.function and _lacks_flag(mapping)), None):
        raise RuntimeError(
            f"cannot tell whether {unclear.name} invokes your consumer from SQS: write out its Type, or its FunctionName as a !Ref"
        )
    functions = [name for name in resources if any(mapping.function == name for mapping in mappings)]
    if not functions:
        raise RuntimeError("no function in the template reads an SQS queue: add an SQS event in block style, or give another --template")
    if len(functions) > 1 if chosen is None else chosen not in functions:
        raise RuntimeError(f"choose one of these functions with --function: {', '.join(functions)}")
    return [mapping for mapping in mappings if mapping.function == (chosen or functions[0])]


def missing_lines(mappings: list[Mapping]) -> str:
    """Returns the mappings' missing settings, which follow the function's variables."""
    events = resources = ""
    for mapping in mappings:
        settings = [FLAG] * _lacks_flag(mapping) + [LIMIT] * (not value(mapping.text, "(?:ScalingConfig|ProvisionedPollerConfig)"))
        if settings and mapping.is_event:
            events += f"\n        {mapping.name}:\n          Properties:" + "".join(f"\n            {line}" for line in settings)
        elif settings:
            resources += f"\n  {mapping.name}:\n    Properties:" + "".join(f"\n      {line}" for line in settings)
    return (events and f"\n      Events:{events}") + resources


def _function_of(resources: dict[str, str], mapping: str) -> str:
    name = reference(mapping, "FunctionName")
    if has_type(resources.get(name, ""), "AWS::Lambda::(?:Alias|Version)"):
        name = reference(resources[name], "FunctionName")
    return name if name in resources else ""


def _lacks_flag(mapping: Mapping) -> bool:
    return value(mapping.text, "FunctionResponseTypes") != "ReportBatchItemFailures"
