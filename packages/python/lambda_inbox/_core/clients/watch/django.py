"""Django gives each thread a connection of its own, which is outside of the handler's transaction."""

from __future__ import annotations

from functools import cache
from typing import Any

from django.db.backends.signals import connection_created

from ...ground.statement import text_of
from .run import run_on


@cache
def watch_threads() -> None:
    connection_created.connect(_watch)


def _watch(connection: Any, **_: Any) -> None:
    if _see not in connection.execute_wrappers:
        # The block of `execute_wrapper` removes the last one.
        connection.execute_wrappers.insert(0, _see)


def _see(execute: Any, sql: Any, parameters: Any, many: bool, context: dict[str, Any]) -> Any:
    connection = context["connection"]
    if (run := run_on(connection.alias)) and connection is not run.loan.tx:
        run.see(text_of(sql, context["cursor"].cursor), connection)
    return execute(sql, parameters, many, context)
