"""The closed list of outcomes, in the words that Rust has for them. verdict.py says which one a message gets."""

from __future__ import annotations

from typing import Literal, NamedTuple

from ..record.messages import Message

Outcome = Literal["processed", "ignored", "duplicate", "mismatch", "busy", "not_started", "failed", "poison", "unknown"]

# The other metrics have the names of their outcomes.
METRICS: dict[Outcome, str] = {"duplicate": "duplicates", "mismatch": "mismatches"}


class Verdict(NamedTuple):
    outcome: Outcome
    reason: str | None = None
    # Whether somebody must fix the handler.
    is_bug: bool = False
    # What counts it, in place of its outcome's metric.
    metrics: tuple[str, ...] = ()
    # Whether the log should show where the error was raised.
    has_frames: bool = False


Judged = list[tuple[Message, Verdict]]


def metrics_of(judged: Judged) -> list[str]:
    metrics = [name for _, verdict in judged for name in verdict.metrics or (METRICS.get(verdict.outcome, verdict.outcome),)]
    return metrics + ["weak_ids" for message, _ in judged if message.key and message.key.is_weak]
