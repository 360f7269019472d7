"""Writes why messages have failed into the table inbox_failure."""

from __future__ import annotations

import re

from ..batch.invocation import Invocation
from ..ground.driver import _execute, _roll_back
from ..ground.errors import first_line, name_the_fix, sqlstate
from ..ground.sql import _literal, _schema, utf8
from ..key.key import system_attribute
from ..outcome.outcomes import Judged, Verdict
from ..record.messages import Message

FAILURE_LOG_FIX = (
    "run the migrations (`python -m lambda_inbox migrate`), grant the role INSERT on inbox_failure, or disable the failure log"
)


async def write_failure_log(invocation: Invocation, judged: Judged) -> None:
    """Nothing depends on it: if it cannot be written, the response stays the same."""
    failed = [it for it in judged if it[1].outcome in ("failed", "poison", "mismatch", "unknown")]
    if not failed:
        return
    calls = ", ".join(_log_failure_sql(invocation.consumer, *it) for it in failed)
    try:
        await _execute(invocation.write, f"SELECT array_to_string(ARRAY[{calls}], '')")
    except Exception as error:  # noqa: BLE001 - each driver has its own errors
        name_the_fix(error, FAILURE_LOG_FIX)
        invocation.log("warn", "the failure log was not written", {"count": len(failed), "reason": first_line(error)})
        # If `query` has left a transaction open, the next question would fail in it.
        await _roll_back(invocation.query)


def _log_failure_sql(consumer: str, message: Message, verdict: Verdict) -> str:
    key, state, receives = message.key, sqlstate(message.state.error), system_attribute(message.record, "ApproximateReceiveCount")
    ids = map(utf8, [key.source if key else None, key.id if key else None, str(message.record["messageId"])])
    values = [_literal(consumer), *ids, _literal(verdict.outcome), _literal(state) if state else "NULL"]
    values += [utf8((verdict.reason or "").replace("\0", "")[:2000]), receives if re.fullmatch("[0-9]{1,9}", receives) else "1"]
    # A stream's group is left out, because it can be part of the record's data.
    values.append(utf8(None if message.item else message.group))
    return f"CAST({_schema()}.log_failed_attempt({', '.join(values)}) AS text)"
