"""The cursors of a connection proxy. They are the driver's own, with a subclass that runs each query in the proxy's transaction."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import lru_cache
from itertools import chain
from typing import Any
from weakref import WeakKeyDictionary

from ...ground.driver import is_a, unwrapped
from ...ground.statement import split_statements, sql_of_call, statements_of, text_of
from ..psycopg2 import QUERIES
from .joined_connection import JoinedConnection

FETCHES = ("fetchone", "fetchmany", "fetchall", "scroll", "__next__")

# The connection proxy of each cursor.
_proxies: WeakKeyDictionary[Any, Any] = WeakKeyDictionary()


def join_cursor(cursor: Any, proxy: Any) -> None:
    real = unwrapped(cursor)
    real.__class__ = _cursor_class(real.__class__, is_named=bool(getattr(real, "name", None)))
    _proxies[real] = proxy


@lru_cache(32)
def _cursor_class(kind: Any, is_named: bool) -> Any:
    def query(method: str) -> Any:
        def run(cursor: Any, *arguments: Any, **options: Any) -> Any:
            if _proxies[cursor]._joined.outer.loan.serves_hook():
                return getattr(kind, method)(cursor, *arguments, **options)
            joined, sql = _prepare(cursor, method, arguments, options)
            statements = statements_of(sql)
            if method == "execute" and joined.must_split(statements):
                for statement in split_statements(_merged(cursor, joined, method, arguments, options)):
                    run(cursor, statement)
            elif not joined.run_if_control(statements):
                with joined.running(sql):
                    return getattr(kind, method)(cursor, *arguments, **options)
            return None if joined.outer.is_psycopg2 else cursor

        return run

    def fetch(method: str) -> Any:
        """A named cursor runs its query, and waits for its row locks, only when the rows are fetched."""

        def run(cursor: Any, *arguments: Any, **options: Any) -> Any:
            try:
                return getattr(kind, method)(cursor, *arguments, **options)
            except Exception as error:
                if (joined := _proxies[cursor]._joined).is_caused_by_joining(error):
                    joined.outer.loan.violation = joined.outer.loan.violation or error
                raise

        return run

    @contextmanager
    def copy(cursor: Any, *arguments: Any, **options: Any) -> Iterator[Any]:
        joined, sql = _prepare(cursor, "copy", arguments, options)
        with joined.running(sql), kind.copy(cursor, *arguments, **options) as rows:
            yield rows

    def stream(cursor: Any, *arguments: Any, **options: Any) -> Iterator[Any]:
        """Reads all rows first, because the loop over them may use another joined connection."""
        joined, sql = _prepare(cursor, "stream", arguments, options)
        with joined.running(sql):
            rows = list(kind.stream(cursor, *arguments, **options))
        yield from rows

    methods = {"copy": copy, "stream": stream, "connection": property(_proxies.get), **{name: query(name) for name in QUERIES}}
    methods |= {name: fetch(name) for name in FETCHES if is_named}
    if is_named and not hasattr(kind, "__next__"):
        # Before psycopg 3.3, iteration calls none of those methods.
        methods["__iter__"] = lambda cursor: chain.from_iterable(iter(lambda: cursor.fetchmany(cursor.itersize), []))
    return type(kind.__name__, (kind,), {"__slots__": (), **{name: method for name, method in methods.items() if hasattr(kind, name)}})


def _prepare(cursor: Any, method: str, arguments: Any, options: Any) -> tuple[JoinedConnection, str]:
    """The cursor's connection, and the SQL of the call. If the call may change a setting, its parameters are inlined as literals."""
    joined = _proxies[cursor]._active()
    # psycopg2 cannot quote composed SQL with `cursor.connection`, which is the proxy.
    sql = sql_of_call(joined.outer.driver if joined.outer.is_psycopg2 else cursor, method, arguments, options)
    if method in ("execute", "executemany", "callproc", "stream") and re.search(r"(?i)(?:^|;)\s*set\s|set_config", sql):
        # If the parameters do not fit, the driver raises its own error when the query runs.
        with suppress(Exception):
            sql = _merged(cursor, joined, method, arguments, options)
    return joined, sql


def _merged(cursor: Any, joined: JoinedConnection, method: str, arguments: Any, options: Any) -> str:
    """The SQL of a call, with its parameters as literals."""
    query = arguments[0] if arguments else options["query"]
    named = (options[name] for name in ("params", "vars", "params_seq", "vars_list") if name in options)
    values: Any = arguments[1] if len(arguments) > 1 else next(named, None)
    if method == "callproc":
        query = f"SELECT {query}({', '.join(['%s'] * len(values))})"
    # Reading an iterator would leave the driver no rows.
    if isinstance(values, Iterator):
        return text_of(query, joined.outer.driver)
    return ";\n".join(_mogrify(cursor, joined.outer.driver, query, row) for row in (values if method == "executemany" else [values]))


def _mogrify(cursor: Any, driver: Any, query: Any, values: Any) -> str:
    if is_a(driver, "psycopg2", "connection"):
        return str(cursor.mogrify(query, values).decode(sys.modules["psycopg2.extensions"].encodings[driver.encoding]))
    from psycopg import ClientCursor, sql

    if is_a(cursor, "psycopg", "RawCursorMixin"):
        return re.sub(r"\$(\d+)", lambda found: sql.quote(values[int(found[1]) - 1], cursor), text_of(query, cursor))
    return str((cursor if hasattr(cursor, "mogrify") else ClientCursor(driver)).mogrify(query, values))
