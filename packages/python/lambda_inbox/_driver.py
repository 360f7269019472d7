"""Runs SQL with whatever driver the user has."""

import inspect
from typing import Any


async def _execute(run: Any, sql: str) -> Any:
    """`run` is a function, or a cursor of the DB-API, or a connection of SQLAlchemy."""
    run = getattr(run, "exec_driver_sql", run)
    if not hasattr(run, "execute"):
        return await _value(run(sql))
    result = await _value(run.execute(sql))
    return run if result is None else result


async def _first(result: Any) -> Any:
    """The first value of a result, which may be a cursor, rows, a row or the value itself."""
    if hasattr(result, "fetchone"):
        result = await _value(result.fetchone())
    if result is None or isinstance(result, str):
        return result
    values = result.values() if hasattr(result, "values") else result
    return await _first(next(iter(values), None))


async def _value(result: Any) -> Any:
    return await result if inspect.isawaitable(result) else result
