"""One run of the prune. The SQL functions in migrations/08_prune_run.sql decide what to delete, and write the report."""

from __future__ import annotations

import json
import os
import time
from typing import Any

from .._core.connection.open import Run
from ._ask import ask
from ._settings import PruneSettings

BATCH_ROWS = 5000

# A batch ends early if it takes this long, because deleting large results of `once` could exceed the role's statement timeout.
BATCH_MAX_SECONDS = 1

# The delay between two batches, which leaves I/O capacity for the consumers.
PAUSE_SECONDS = 0.01

# The maximum time reserved for finishing the last batch, and for the report.
RESERVE_MAX_SECONDS = 5


def prune(run: Run, settings: PruneSettings, is_dry_run: bool, until: float) -> tuple[dict[str, Any], dict[str, Any]]:
    """Returns the handler's response, and the whole report of the SQL function end_prune. A dry run only counts."""
    deadline = until - min((until - time.monotonic()) / 3, RESERVE_MAX_SECONDS)
    state = ask(run, "begin_prune", _settings_json(settings, is_dry_run))
    while state["tasks"] and time.monotonic() < deadline:
        state = ask(run, "prune_batch", json.dumps(state), min(deadline - time.monotonic(), BATCH_MAX_SECONDS))
        if state["tasks"]:
            time.sleep(PAUSE_SECONDS)
    report = ask(run, "end_prune", json.dumps(state))
    return _answer_of(settings, report), report


def _settings_json(settings: PruneSettings, is_dry_run: bool) -> str:
    fields = {
        "consumers": settings.consumers,
        "retention": settings.retention,
        "retention_per_consumer": settings.retention_per_consumer,
        "source_retention": settings.source_retention,
        "failure_retention": settings.failure_retention,
        "outbox_retention": settings.outbox_retention,
        "batch_rows": BATCH_ROWS,
        "dry_run": is_dry_run,
        "function_name": os.environ.get("AWS_LAMBDA_FUNCTION_NAME"),
    }
    return json.dumps(fields)


def _answer_of(settings: PruneSettings, report: dict[str, Any]) -> dict[str, Any]:
    answer = {name: report[name] for name in ("rows", "finished", "stopped", "dry_run", "oldest_seconds", "warnings")}
    answer["consumers_with_keys"] = [entry["consumer"] for entry in report["consumers"] if entry["oldest_seconds"] is not None]
    if report["dry_run"]:
        answer["consumers"] = report["consumers"]
        # Include retention_seconds only if the consumers are listed by name and share one retention, because `inboxctl verify` assumes both.
        if "*" not in settings.consumers and not settings.retention_per_consumer:
            answer["retention_seconds"] = settings.retention
    return answer
