"""Calls the SQL functions of a schedule. Each returns JSON."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import Any

from .._core.connection.open import Run, first_line
from .._core.ground.errors import sqlstate
from .._core.ground.sql import _literal, _schema
from .._core.postgres.version import OUTDATED, is_outdated_sql

FIXES = {
    # No such schema or table.
    **dict.fromkeys(["3F000", "42P01"], "; run the migrations (`python -m lambda_inbox migrate`), and check the name of the schema"),
    # No such function.
    "42883": f"; {OUTDATED}",
    "42501": "; connect as the tables' owner, or grant the role the privileges in roles/prune.sql",
}

# The functions lock and then read, which fails with a serialization error at a stricter level. The timeout releases their locks if
# Lambda freezes the function before its COMMIT.
BEGIN = "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = '10s'"


def ask(run: Run, name: str, *values: str | list[str] | float | None) -> Any:
    """A list becomes an array of texts, and a text takes the type of its parameter. On outdated tables, it raises without calling."""
    try:
        call = f"{_schema()}.{name}({', '.join(map(_as_sql, values))})"
        run(BEGIN)
        answer = first(run, f"SELECT CASE WHEN {is_outdated_sql()} THEN 'outdated' ELSE {call} END")
        run("COMMIT")
    except Exception as error:
        with suppress(Exception):
            run("ROLLBACK")
        raise RuntimeError(first_line(error) + FIXES.get(sqlstate(error), "")) from error
    if answer == "outdated":
        raise RuntimeError(OUTDATED)
    return json.loads(answer)


def first(run: Run, sql: str) -> Any:
    """The value of a query that has one row with one column."""
    [row] = run(sql)
    [value] = row.values()
    return value


def _as_sql(value: str | list[str] | float | None) -> str:
    if isinstance(value, list):
        return f"ARRAY[{', '.join(map(_literal, value))}]"
    return _literal(value) if isinstance(value, str) else "NULL" if value is None else str(value)
