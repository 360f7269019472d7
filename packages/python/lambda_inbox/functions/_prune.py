"""Deletes old keys, failures and sent messages in small steps. The SQL function prune decides what is old."""

from __future__ import annotations

import math
import os
import time
from collections import deque
from typing import Any

from .._core.connection.open import Run
from .._core.ground.errors import sqlstate
from ._ask import ask
from ._settings import PruneSettings

STEP_ROWS = 1000

# The rest after each step, in seconds. It leaves the disk to the consumers.
REST = 0.01

# The seconds that we keep for the last step and the figures, at most.
RESERVE_MAX = 5


def prune(run: Run, settings: PruneSettings, is_dry_run: bool, until: float) -> tuple[dict[str, Any], dict[str, Any]]:
    """Returns our answer, and those of the SQL functions prune_figures and check_prune as one. A dry run only counts."""
    begin_until = until - min((until - time.monotonic()) / 3, RESERVE_MAX)
    rows, stopped = _delete_old(run, settings, 0 if is_dry_run else STEP_ROWS, begin_until)
    figures = ask(run, "prune_figures", settings.consumers)
    if not is_dry_run:
        figures.update(_check_names(run, settings.consumers))
    time_ordered = (figures["time_ordered"] or {}).get("oldest_seconds")
    answer = {
        "rows": rows,
        "finished": not stopped and time_ordered is None,
        "stopped": stopped,
        "dry_run": is_dry_run,
        "oldest_seconds": max((age for age in (figures["oldest_seconds"], time_ordered) if age is not None), default=None),
        "consumers_with_keys": [name for name in settings.consumers if any(it["consumer"] == name for it in figures["consumers"])],
        "warnings": _warnings_of(settings.consumers, figures),
    }
    if is_dry_run:
        answer["retention_seconds"] = settings.retention
    return answer, figures


def _check_names(run: Run, consumers: list[str]) -> dict[str, Any]:
    try:
        return ask(run, "check_prune", consumers, os.environ.get("AWS_LAMBDA_FUNCTION_NAME")) or {}
    except RuntimeError as error:
        # Another prune holds a lock.
        if sqlstate(error) != "55P03":
            raise
        return {}


def _delete_old(run: Run, settings: PruneSettings, rows_max: int, begin_until: float) -> tuple[int, str | None]:
    """The tables take turns, so that a backlog in one does not let the others grow. Keys go first, so a refused retention deletes nothing."""
    calls: list[list[Any]] = [
        ["prune", settings.consumers, _interval(settings.retention), _interval(settings.source_retention)],
        ["prune_log", "inbox_failure", _interval(settings.failure_retention), settings.consumers],
        ["prune_log", "outbox", _interval(settings.outbox_retention), None],
    ]
    turns = deque((call, None) for call in calls)
    rows, stopped = 0, None
    while turns and stopped != "another_runner":
        if time.monotonic() >= begin_until:
            return rows, "deadline"
        call, after = turns.popleft()
        step = _take_step(run, settings, [*call, rows_max, after])
        rows, stopped = rows + step["rows"], step["stopped"] or stopped
        if step["next"]:
            turns.append((call, step["next"]))
            time.sleep(REST)
    return rows, stopped


def _take_step(run: Run, settings: PruneSettings, call: list[Any]) -> dict[str, Any]:
    try:
        step: dict[str, Any] = ask(run, *call)
    except RuntimeError as error:
        if sqlstate(error) == "22023" and settings.retention < settings.source_retention:
            raise RuntimeError(_retention_too_short(settings)) from error.__cause__
        if sqlstate(error) != "55P03":
            raise
        return {"rows": 0, "next": None, "stopped": "locked"}
    return step


def _retention_too_short(settings: PruneSettings) -> str:
    """Replaces the SQL function's error message, which cannot name the setting."""
    days = math.ceil(settings.source_retention / 86_400)
    return (
        "the retention is shorter than the source retention, so a redelivered message could be processed twice; "
        f"increase LAMBDA_INBOX_RETENTION to keep keys for {days} {'day' if days == 1 else 'days'} or more"
    )


def _warnings_of(consumers: list[str], figures: dict[str, Any]) -> list[str]:
    warnings = []
    present = [it["consumer"] for it in figures["consumers"]]
    absent = [consumer for consumer in consumers if consumer not in present]
    others = [consumer for consumer in present if consumer not in consumers]
    if "warning" in figures:
        warnings.append(figures["warning"])
    elif absent and others:
        warnings.append(
            f"there are no keys of {', '.join(absent)}, but there are keys of {', '.join(others[:10])}; "
            "check that the prune and the handler use the same consumer name"
        )
    if figures["time_ordered"]:
        warnings.append("the table inbox_by_time is not pruned here; use the Rust prune function or `inboxctl prune`")
    return warnings


def _interval(seconds: int) -> str:
    """PostgreSQL 14 reads no more than 68 years as seconds."""
    return f"{seconds // 86_400} days {seconds % 86_400} seconds"
