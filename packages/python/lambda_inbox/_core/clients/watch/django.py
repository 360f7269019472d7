"""Django gives each thread a connection of its own, which is outside of the handler's transaction."""

from __future__ import annotations

from functools import cache
from typing import Any

from django.db.backends.signals import connection_created

from ...ground.patches import patch_django_connections
from ...ground.place import place_of_caller
from ...ground.statement import text_of
from .run import run_on

# Even a read would miss what the handler has committed.
OTHER_THREAD = "Django's connection of another thread cannot join: query in the handler's own thread, or use inbox.outside"


@cache
def watch_threads() -> None:
    patch_django_connections(connection_created, _see)


def _see(execute: Any, sql: Any, parameters: Any, many: bool, context: dict[str, Any]) -> Any:
    connection = context["connection"]
    if (run := run_on(connection.alias)) and connection is not run.loan.tx:
        if run.joins:
            run.object_to(OTHER_THREAD, place_of_caller(), must_fail=True)
        run.see(text_of(sql, context["cursor"].cursor), connection)
    return execute(sql, parameters, many, context)
