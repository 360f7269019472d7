"""Asks now and then whether the deployment is sound. The rules and warnings are in the SQL function check_consumer, for all languages.

The check also records that this function reads this queue. That must happen before the function commits a key that another function
could mistake for its own (see `note_answers` in look_up.py).
"""

from __future__ import annotations

import json
import time
from contextlib import suppress
from typing import Any, Literal, NoReturn
from weakref import WeakKeyDictionary

from ..batch.invocation import Invocation
from ..batch.report import _count, write_metrics
from ..ground.driver import _execute, _first
from ..ground.errors import Outage
from ..ground.sql import _literal, _schema
from ..record.messages import Message
from ..settings import Settings
from .look_up import count_outage, may_share_key, query_with_retry, reader_sql

# How often a process asks, for each inbox and queue, in seconds.
EVERY = 600

NOW = "CAST(extract(epoch FROM now()) AS text)"

# The consumer names of all inboxes in this process.
own_names: set[str] = set()

NO_ACCESS = "the SQL function check_consumer is missing, or the role may not execute it: run `python -m lambda_inbox migrate`"
NO_AUTOCOMMIT = "the function `query` keeps a transaction open, so the consumer's name cannot be recorded: enable autocommit for it"

# When each check is due, and its last result. "unknown" means that it has failed. While it is "blocked", no message may run.
# The time is the wall clock's, which goes on while the environment is frozen.
# Each inbox has its own checks, because inboxes with one name may use different databases.
_checks_by_inbox: WeakKeyDictionary[Settings, dict[str, tuple[float, Literal["unknown", "passed", "blocked"]]]] = WeakKeyDictionary()


async def check_deployment(invocation: Invocation, messages: list[Message]) -> None:
    """Logs and counts the database's warnings, such as that another function uses this consumer's name. Raises if the check finds that
    no message can run safely, or if it fails and the batch depends on it."""
    if not (reader := reader_sql(invocation, messages[0])):
        return
    last_checks = _checks_by_inbox.setdefault(invocation.settings, {})
    due, standing = last_checks.get(reader, (0, "unknown"))
    if time.time() < due and (standing == "passed" or not _must_pass(standing, messages)):
        # On a stream, a duplicate may be the work of another function. That check has its own rate limit.
        has_skipped = messages[0].item and any(it.state.is_done for it in messages)
        if not has_skipped or time.time() < last_checks.get(f"{reader} skipped", (0, standing))[0]:
            return
        last_checks[f"{reader} skipped"] = time.time() + EVERY, standing
    must_pass = _must_pass(standing, messages)
    try:
        findings = await _query_findings(invocation, reader, must_pass)
    except Exception:
        if must_pass:
            raise
        findings = None
    if findings is None:
        last_checks[reader] = time.time() + EVERY, "unknown"
        return
    last_checks[reader] = time.time() + EVERY, "blocked" if "outage" in findings else "passed"
    for metric, warning in findings.get("warnings", {}).items():
        invocation.log("warn", warning)
        _count(invocation.consumer, [metric])
    # If the prune has stopped, the alarms on its gauges must still work.
    for group, gauges in findings.get("prune", {}).get("gauges", {}).items():
        write_metrics(group, gauges, function_name=findings["prune"]["function_name"])
    if "outage" in findings:
        _fail(invocation, findings["outage"])


def _must_pass(standing: str, messages: list[Message]) -> bool:
    return standing == "blocked" or any(map(may_share_key, messages))


def _fail(invocation: Invocation, why: str) -> NoReturn:
    count_outage(invocation)
    raise Outage(f"consumer {invocation.consumer} cannot use its database: {why}")


async def warnings_now(invocation: Invocation, messages: list[Message]) -> object:
    """Returns the warnings for `inboxctl verify`, even if the check is not due. Returns None if the database cannot say."""
    if messages and messages[0].state.is_done and (reader := reader_sql(invocation, messages[0])):
        with suppress(Exception):
            return (await _query_findings(invocation, reader, must_pass=False) or {}).get("warnings")
    return None


def privileges_sql() -> str:
    """Answers with now(), and whether the session's isolation level is READ COMMITTED. It has no row if we may not call check_consumer."""
    may_call = f"has_function_privilege(to_regproc({_literal(f'{_schema()}.check_consumer')}), 'EXECUTE')"
    is_read_committed = "current_setting('transaction_isolation') = 'read committed'"
    return f"SELECT concat({NOW}, ' ', {is_read_committed}) WHERE {may_call}"


async def _query_findings(invocation: Invocation, reader: str, must_pass: bool) -> dict[str, Any] | None:
    """Returns the result of the SQL function `check_consumer`. With `must_pass`, a failure is an outage."""

    async def ask(query: Any, sql: str) -> Any:
        return await (query_with_retry(invocation, sql, query=query) if must_pass else _first(await _execute(query, sql)))

    # If the driver keeps a transaction open, we must neither fail nor write in it. Both queries then have the same now().
    if (tables := invocation.privileges) is None:
        try:
            tables = await ask(invocation.query, privileges_sql())
        except TimeoutError:
            # Without a look-up, this is the first query after a pause. The timeout has discarded the dead connection, so try again.
            tables = await ask(invocation.query, privileges_sql())
    if not tables:
        return _fail(invocation, NO_ACCESS) if must_pass else None
    began, is_read_committed = tables.split(" ")
    check = f"{_schema()}.check_consumer({reader}, ARRAY[{', '.join(map(_literal, own_names))}])"
    # At a stricter level, two functions that start at once would not see each other. `write` costs more round trips.
    query = invocation.query if is_read_committed == "t" else invocation.write
    if not (answer := await ask(query, f"SELECT {check} WHERE {NOW} <> {_literal(began)}")):
        return _fail(invocation, NO_AUTOCOMMIT) if must_pass else None
    findings: dict[str, Any] = json.loads(answer)
    return findings
