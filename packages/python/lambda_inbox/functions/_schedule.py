"""The handler for a schedule: it prunes, then sends what is left in the outbox, and writes the metrics of both."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from .._core.batch.report import write_metrics
from .._core.connection.open import first_line
from .._core.ground.log import json_log
from ._connection import connected, work_until
from ._prune import prune
from ._settings import PruneSettings, prune_settings, warn_of_others
from ._unsent import send_unsent

# Sending ends after so many seconds, before a schedule of one minute begins the next run.
SEND_MAX = 50


def prune_handler(
    *,
    consumers: Sequence[str] | None = None,
    retention: str | None = None,
    retention_per_consumer: Mapping[str, str] | None = None,
    source_retention: str | None = None,
    failure_retention: str | None = None,
    outbox_retention: str | None = None,
    publish_to: Sequence[str] | None = None,
) -> Callable[[Any, Any], dict[str, Any]]:
    """Creates a Lambda handler that deletes old keys, sends unsent outbox messages, and writes the metrics for the alarms.

    Schedule it hourly with the event `{}`. The event `{"relay": {}}` only sends, and `{"dry_run": true}` only counts. If one step fails,
    the other still runs before the handler raises. Each argument overrides the LAMBDA_INBOX_ variable in parentheses. Durations are
    strings such as "28d" or "1d 12h".

    Args:
        consumers: The consumers whose keys and failures are deleted, or ["*"] for all (PRUNE_CONSUMERS). Required.
        retention: How long to keep keys (RETENTION). 12 hours are added. Required.
        retention_per_consumer: Overrides `retention` for individual consumers, as in {"edi": "35d"} (RETENTION_PER_CONSUMER).
        source_retention: How long the source can redeliver a message (SOURCE_RETENTION). A shorter retention is rejected. Required.
        failure_retention: How long to keep failure log entries (FAILURE_RETENTION). Defaults to "30d".
        outbox_retention: How long to keep sent outbox messages of all consumers (OUTBOX_RETENTION). Defaults to "7d".
        publish_to: The ARNs of the queues and topics whose outbox messages this function sends (PUBLISH_TO). Defaults to none.
    """
    options = {
        "consumers": consumers,
        "retention": retention,
        "retention_per_consumer": retention_per_consumer,
        "source_retention": source_retention,
        "failure_retention": failure_retention,
        "outbox_retention": outbox_retention,
        "publish_to": publish_to,
    }

    # The handler reads the variables, because it may share its file with a handler that does not have them.
    def handler(event: Any, context: Any = None) -> dict[str, Any]:
        until, settings = work_until(context), prune_settings(options)
        warn_of_others()
        fields = _fields_of(event)
        if fields.get("dry_run") not in (None, False):
            return connected(until, lambda run: prune(run, settings, True, until))[0]
        if fields.get("relay") not in (None, False):
            return _send_and_report(settings, until)
        return _prune_and_send(settings, until)

    return handler


def _fields_of(event: Any) -> dict[str, Any]:
    """Ignoring a longer retention, or a misspelt dry run, would delete more than was asked for. inboxctl also sends fields that are empty."""
    if not isinstance(event, dict):
        return {}
    is_of_event_bridge = "detail-type" in event and "source" in event
    for name, value in event.items():
        if not is_of_event_bridge and name not in ("dry_run", "relay") and value not in (None, {}):
            raise ValueError(
                f'nothing was pruned, because this prune takes no "{name}" in its event, only dry_run and relay; '
                "remove the field, or change the function's environment variables"
            )
    return event


def _prune_and_send(settings: PruneSettings, until: float) -> dict[str, Any]:
    """Each part has its own connection and its own share of the time, so neither can keep the other from running."""
    answer, failures = {}, []
    for failure, part, part_until in [
        ("the prune failed", _prune_and_report, until - (until - time.monotonic()) / 3),
        ("the outbox was not sent", _send_and_report, until),
    ]:
        try:
            answer.update(part(settings, part_until))
        except Exception as error:  # noqa: BLE001 - it is raised below
            failures.append(f"{failure}: {first_line(error)}")
    if failures:
        raise RuntimeError("; and ".join(failures))
    return answer


def _prune_and_report(settings: PruneSettings, until: float) -> dict[str, Any]:
    began = time.monotonic()
    answer, report = connected(until, lambda run: prune(run, settings, False, until))
    seconds = round(time.monotonic() - began, 3)
    for warning in answer["warnings"]:
        json_log("warn", warning)
    level, text = ("info", "pruned") if answer["finished"] else ("warn", "the prune did not finish; the next run continues")
    json_log(level, text, {"rows": answer["rows"], "seconds": seconds, "stopped": answer["stopped"]})
    metrics = {
        "rows": answer["rows"],
        "partitions_dropped": 0,
        "oldest_key": answer["oldest_seconds"] or 0,
        "rows_left": report["rows_left"],
        "finished": int(answer["finished"] and not report["wrong_name"]),
        "oldest_transaction": report["oldest_transaction_seconds"] or 0,
        "duration": seconds,
    }
    # If the figures are missing, a 0 would end an alarm.
    if records := report["records"]:
        metrics.update(parked_records=records["parked"], oldest_waiting_record=records["oldest_seconds"])
    write_metrics("prune", metrics)
    return answer


def _send_and_report(settings: PruneSettings, latest: float) -> dict[str, Any]:
    until = min(latest, time.monotonic() + SEND_MAX)
    outbox = connected(until, lambda run: send_unsent(run, settings.publish_to, until))
    write_metrics("outbox", {"sent": outbox["sent"], "parked": outbox["parked"], "oldest": outbox["oldest_seconds"]})
    return {"outbox": outbox}
