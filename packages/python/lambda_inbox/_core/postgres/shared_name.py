"""Warns if another function uses this consumer's name, because each then skips the events that the other has processed."""

from __future__ import annotations

import os
import time
from contextlib import suppress

from ..batch.invocation import Invocation
from ..batch.report import _count
from ..ground.driver import _execute, _first
from ..ground.sql import _literal, _schema

# How often a process asks, for each consumer and queue, in seconds.
EVERY = 600

_due: dict[str, float] = {}


async def check_name(invocation: Invocation, queue: str | None) -> None:
    consumer, query, name = invocation.consumer, invocation.query, os.environ.get("AWS_LAMBDA_FUNCTION_NAME")
    # The wall clock goes on while the environment is frozen.
    if not name or not queue or time.time() < _due.get(f"{consumer} {queue}", 0):
        return
    _due[f"{consumer} {queue}"] = time.time() + EVERY
    note, now = f"{_schema()}.note_reader", "CAST(extract(epoch FROM now()) AS text)"
    # No message depends on it.
    with suppress(Exception):
        # If the driver keeps a transaction open, we must neither fail nor write in it. Both queries then have the same now().
        sql = f"SELECT {now} WHERE has_function_privilege(to_regproc({_literal(note)}), 'EXECUTE')"
        if began := await _first(await _execute(query, sql)):
            sql = f"SELECT {note}({', '.join(map(_literal, [consumer, name, queue]))}) WHERE {now} <> {_literal(began)}"
            if warning := await _first(await _execute(query, sql)):
                invocation.log("warn", warning)
                _count(consumer, ["shared_names"])
