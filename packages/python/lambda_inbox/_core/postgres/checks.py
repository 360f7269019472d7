"""Asks now and then whether the deployment is sound. The rules and warnings are in the SQL function check_consumer, for all languages."""

from __future__ import annotations

import json
import os
import time
from contextlib import suppress

from ..batch.invocation import Invocation
from ..batch.report import _count, write_metrics
from ..ground.driver import _execute, _first
from ..ground.sql import _literal, _schema
from ..record.messages import Message

# How often a process asks, for each consumer and queue, in seconds.
EVERY = 600

NOW = "CAST(extract(epoch FROM now()) AS text)"

# The consumer names of all inboxes in this process.
own_names: set[str] = set()

_due: dict[str, float] = {}


async def check_deployment(invocation: Invocation, messages: list[Message]) -> None:
    """Logs and counts the database's warnings, such as that another function uses this consumer's name."""
    consumer, queue, item = invocation.consumer, _queue_of(messages), messages[0].item
    if not _function_name() or not queue:
        return
    # On a stream, a duplicate may be the work of another function.
    has_skipped = item and any(it.state.is_done for it in messages)
    if not _is_due(f"{consumer} {queue}") and not (has_skipped and _is_due(f"{consumer} {queue} skipped")):
        return
    # No message depends on it.
    with suppress(Exception):
        answer = json.loads(await _ask(invocation, queue) or "{}")
        for metric, warning in answer.get("warnings", {}).items():
            invocation.log("warn", warning)
            _count(consumer, [metric])
        # If the prune has stopped, the alarms on its gauges must still work.
        for group, gauges in answer.get("prune", {}).get("gauges", {}).items():
            write_metrics(group, gauges, function_name=answer["prune"]["function_name"])


async def warnings_now(invocation: Invocation, messages: list[Message]) -> object:
    """Returns the warnings for `inboxctl verify`, even if the check is not due. Returns None if the database cannot say."""
    if _function_name() and messages and messages[0].state.is_done and (queue := _queue_of(messages)):
        with suppress(Exception):
            return json.loads(await _ask(invocation, queue) or "{}").get("warnings")
    return None


def _function_name() -> str:
    return os.environ.get("AWS_LAMBDA_FUNCTION_NAME", "")


def _queue_of(messages: list[Message]) -> str:
    """A self-managed Kafka has no ARN."""
    item = messages[0].item
    return str(messages[0].record.get("eventSourceARN") or (item.source if item else ""))


def privileges_sql() -> str:
    """Answers with now(), and whether the session's isolation level is READ COMMITTED. It has no row if we may not call check_consumer."""
    may_call = f"has_function_privilege(to_regproc({_literal(f'{_schema()}.check_consumer')}), 'EXECUTE')"
    is_read_committed = "current_setting('transaction_isolation') = 'read committed'"
    return f"SELECT concat({NOW}, ' ', {is_read_committed}) WHERE {may_call}"


async def _ask(invocation: Invocation, queue: str) -> str | None:
    """If the driver keeps a transaction open, we must neither fail nor write in it. Both queries then have the same now()."""
    if (tables := invocation.privileges) is None:
        try:
            tables = await _first(await _execute(invocation.query, privileges_sql()))
        except TimeoutError:
            # Without a look-up, this is the first query after a pause. The timeout has discarded the dead connection, so try again.
            tables = await _first(await _execute(invocation.query, privileges_sql()))
    if not tables:
        return None
    began, is_read_committed = tables.split(" ")
    reader = ", ".join(map(_literal, [invocation.consumer, _function_name(), queue]))
    check = f"{_schema()}.check_consumer({reader}, ARRAY[{', '.join(map(_literal, own_names))}])"
    # At a stricter level, two functions that start at once would not see each other. `write` costs more round trips.
    query = invocation.query if is_read_committed == "t" else invocation.write
    answer: str | None = await _first(await _execute(query, f"SELECT {check} WHERE {NOW} <> {_literal(began)}"))
    return answer


def _is_due(occasion: str) -> bool:
    """Whether it is time to ask. If so, the next wait begins. The wall clock goes on while the environment is frozen."""
    if time.time() < _due.get(occasion, 0):
        return False
    _due[occasion] = time.time() + EVERY
    return True
