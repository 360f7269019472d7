"""Checks the options of the handlers, and reads their variables. An option wins over its variable."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple, TypeVar

from .._core.connection.variables import VARIABLES
from .._core.ground.address import Address, address_of
from .._core.ground.duration import seconds_of
from .._core.ground.log import json_log
from .._core.ground.migration_script import schema_name
from .._core.key.key import check_consumer
from .._core.settings import _variable, warn_of_variables

T = TypeVar("T")

# The prune's options and their variables.
PRUNE_VARIABLES = {
    "consumers": "PRUNE_CONSUMERS",
    "retention": "RETENTION",
    "retention_per_consumer": "RETENTION_PER_CONSUMER",
    "source_retention": "SOURCE_RETENTION",
    "failure_retention": "FAILURE_RETENTION",
    "outbox_retention": "OUTBOX_RETENTION",
    "publish_to": "PUBLISH_TO",
}

# Only the Rust prune checks the retention against these. They are rejected here, because ignoring them could delete keys too early.
RUST_ONLY_VARIABLES = ("QUEUE_RETENTION", "QUEUES", "STREAMS")


class PruneSettings(NamedTuple):
    """Its times are in seconds."""

    consumers: list[str]
    retention: int
    retention_per_consumer: dict[str, int]
    source_retention: int
    failure_retention: int
    outbox_retention: int
    publish_to: list[Address]


def prune_settings(options: Mapping[str, Any], spellings: Mapping[str, str] | None = None) -> PruneSettings:
    """`spellings` has the options' names as their user writes them."""
    schema_name()
    if foreign := next(filter(_variable, RUST_ONLY_VARIABLES), None):
        raise ValueError(
            f"LAMBDA_INBOX_{foreign} works only in the prune for Rust; unset it, and set LAMBDA_INBOX_RETENTION and "
            "LAMBDA_INBOX_SOURCE_RETENTION to the longest retention periods that these consumers need"
        )

    def read(option: str, parse: Callable[[Any, str], T], *, default: str | None = None, hint: str = "") -> T:
        name = f"{(spellings or {}).get(option, option)} (or LAMBDA_INBOX_{PRUNE_VARIABLES[option]})"
        given = (_variable(PRUNE_VARIABLES[option]) or default) if options.get(option) is None else options[option]
        if given is None:
            raise ValueError(f"{name} is not set; {hint}")
        return parse(given, name)

    return PruneSettings(
        read("consumers", _consumers_of, hint="list the consumers to prune, such as payments, or * for all"),
        read("retention", seconds_of, hint="specify how long keys are kept, such as 28d"),
        read("retention_per_consumer", _retentions_of, default=""),
        read(
            "source_retention",
            seconds_of,
            hint="specify how long a message can be redelivered, such as 18d for 4 days in its queue and 14 in the dead-letter queue",
        ),
        read("failure_retention", seconds_of, default="30d"),
        read("outbox_retention", seconds_of, default="7d"),
        read("publish_to", destinations_of, default=""),
    )


def warn_of_others() -> None:
    """Names the variables that neither handler reads. A deployment may give both the same ones."""
    warn_of_variables([*VARIABLES, *PRUNE_VARIABLES.values(), "SCHEMA", "CONSUMER_ROLES", "SQL_SHA256"], json_log)


def _list_of(value: object, name: str) -> list[str]:
    items = list(filter(None, map(str.strip, value.split(",")))) if isinstance(value, str) else value
    if not isinstance(items, (list, tuple)):
        raise TypeError(f"{name} must be a list, or a comma-separated string")
    return list(dict.fromkeys(items))


def _consumers_of(value: object, name: str) -> list[str]:
    if not (consumers := _list_of(value, name)):
        raise ValueError(f"{name} names no consumer")
    if "*" not in consumers:
        for consumer in consumers:
            check_consumer(consumer)
    elif len(consumers) > 1:
        raise ValueError(f"{name} must be either * or a list of names")
    return consumers


def _retentions_of(value: object, name: str) -> dict[str, int]:
    problem = f"{name} must give each consumer a duration, such as edi=35d,payments=20d, or in code {{'edi': '35d'}}"
    if not isinstance(value, (str, Mapping)):
        raise TypeError(problem)
    retentions = {}
    for entry in value.items() if isinstance(value, Mapping) else [re.split(r"\s*=\s*", text) for text in _list_of(value, name)]:
        if len(entry) != 2:
            raise ValueError(problem)
        consumer, duration = entry
        check_consumer(consumer)
        retentions[consumer] = seconds_of(duration, f"the value for {consumer} in {name}")
    return retentions


def destinations_of(value: object, name: str) -> list[Address]:
    addresses = [address_of(text) for text in _list_of(value, name)]
    if not all(address and "*" not in address.arn for address in addresses):
        raise ValueError(f"{name} must name each queue or topic by its ARN, without *")
    return list(filter(None, addresses))
