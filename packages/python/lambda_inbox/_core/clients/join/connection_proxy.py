"""What a joined program gets in place of a connection of psycopg or psycopg2. Its cursors are real ones."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from functools import lru_cache
from types import SimpleNamespace
from typing import Any
from weakref import WeakKeyDictionary

from ...ground.driver import unwrapped
from ...ground.errors import BoundaryViolation
from ...ground.sql import level_of
from ...ground.statement import sql_of_call, statements_of
from ..psycopg2 import LEVELS, QUERIES
from ..watch.run import current_run
from .joined_connection import JoinedConnection

JOINED_ALREADY = (
    "inbox.outside has used a session or connection that has joined the message's transaction: "
    "open a new one within it, in Flask by a new app_context(); or give create_inbox your scoped_session"
)

# Each connection proxy has its own.
SETTINGS = ("autocommit", "isolation_level", "readonly", "read_only", "deferrable", "row_factory", "cursor_factory")

_owners: WeakKeyDictionary[Any, ConnectionProxy] = WeakKeyDictionary()


class _Info:
    """Some code commits only if it has found no transaction open."""

    def __init__(self, real: Any, status: int):
        self._real, self.transaction_status = real, type(real.transaction_status)(status)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._real, name)


class ConnectionProxy:
    _joined: JoinedConnection
    _lent: Any

    def __init__(self, joined: JoinedConnection, lent: Any):
        run = current_run()
        vars(self).update(_joined=joined, _lent=lent, _shared=run and run.shared, autocommit=joined.autocommit)
        # psycopg's pool would call it between two uses.
        joined.pool_resets = bool(getattr(self._shared, "_reset", None))

    @property
    def info(self) -> _Info:
        return _Info(self._lent.info, self._joined.status)

    @property  # type: ignore[misc]
    def __class__(self) -> Any:
        return self._lent.__class__

    def __getattr__(self, name: str) -> Any:
        if name == "__wrapped__":
            raise AttributeError(name)
        if name in ("pipeline", "tpc_begin", "lobject", "reset"):
            return lambda *_, **__: self._joined.outer.refuse(f"{name}()")
        if name.startswith("set_") and name[4:] in SETTINGS:
            return lambda value: setattr(self, name[4:], value)
        return getattr(self._lent, name)

    def __setattr__(self, name: str, value: Any) -> None:
        if name not in SETTINGS:
            setattr(self._lent, name, value)
            return
        vars(self)[name] = value
        if name == "autocommit":
            self._joined.autocommit = value
        elif name == "isolation_level":
            self._joined.level = level_of(value.name if hasattr(value, "name") else LEVELS.get(value, value))
        elif name in ("readonly", "read_only"):
            self._joined.is_read_only = value in (True, "on")

    def cursor(self, *arguments: Any, **options: Any) -> Any:
        joined = self._joined if self._joined.outer.loan.serves_hook() else self._active()
        factory = "cursor_factory" if joined.outer.is_psycopg2 else "row_factory"
        if factory in vars(self) and len(arguments) < 2:
            options.setdefault(factory, vars(self)[factory])
        cursor = self._lent.cursor(*arguments, **options)
        real = unwrapped(cursor)
        real.__class__, _owners[real] = _cursor_class(real.__class__), self
        return cursor

    def commit(self) -> None:
        self._active().end(commits=True)

    def rollback(self) -> None:
        self._joined.outer.roll_back(self._joined)

    close = rollback

    def __enter__(self) -> Any:
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        self.rollback() if kind else self.commit()

    def _active(self) -> JoinedConnection:
        joined, run = self._joined, current_run()
        loan: Any = run.loan if run and run.joins else None
        if not joined.outer.loan.is_over:
            if not run and not joined.is_tx:
                joined.outer.loan.fail(BoundaryViolation(JOINED_ALREADY))
        elif run and loan and run.shared is self._shared and not joined.is_tx:
            # The program has kept its connection since an earlier message.
            joined.outer, vars(self)["_lent"] = loan.outer, loan.lent
        else:
            (loan or joined.outer.loan).fail(BoundaryViolation.late())
        return joined


class Psycopg2Proxy(ConnectionProxy):
    def __enter__(self) -> Any:
        """The block is a transaction also with autocommit."""
        self._active().begin()
        return self

    @property
    def status(self) -> int:
        """STATUS_BEGIN or STATUS_READY."""
        return 2 if self._joined.status else 1

    def get_transaction_status(self) -> int:
        return self._joined.status

    def set_isolation_level(self, level: int | None) -> None:
        self.rollback()
        self.autocommit, self.isolation_level = level == 0, level or None

    def set_session(self, *arguments: Any, **options: Any) -> None:
        for name, value in (*zip(("isolation_level", "readonly", "deferrable", "autocommit"), arguments), *options.items()):
            if value is not None:
                setattr(self, name, value)


class PsycopgProxy(ConnectionProxy):
    def execute(self, query: Any, params: Any = None, **options: Any) -> Any:
        return self.cursor().execute(query, params, **options)

    @property
    @contextmanager
    def lock(self) -> Iterator[None]:
        """A cursor that was not made by `cursor()` takes it for each query."""
        with self._active().running(""), self._lent.lock:
            yield

    @contextmanager
    def transaction(self, savepoint_name: str | None = None, force_rollback: bool = False) -> Iterator[Any]:
        from psycopg import Rollback

        joined, commits = self._active(), False
        block = SimpleNamespace(connection=self, savepoint_name=savepoint_name, force_rollback=force_rollback)
        is_nested, name = joined in joined.outer.open, savepoint_name or f"block_{id(block)}"
        joined.savepoint("savepoint", name) if is_nested else joined.begin()
        try:
            yield block
            commits = not block.force_rollback
        except Rollback as rollback:
            target: Any = rollback.transaction
            if target and target is not block:
                raise
        finally:
            if not is_nested:
                self.commit() if commits else self.rollback()
            else:
                for verb in ("release",) if commits else ("rollback", "release"):
                    joined.savepoint(verb, name)


@lru_cache(32)
def _cursor_class(kind: Any) -> Any:
    """A class of cursors whose queries belong to their connection proxy's transaction."""

    def prepare(cursor: Any, name: str, arguments: Any, options: Any) -> tuple[JoinedConnection, str]:
        joined, sql = _owners[cursor]._active(), sql_of_call(cursor, name, arguments, options)
        if name == "execute" and arguments[1:] and re.search(r"(?i)^\s*set\s|set_config", sql):
            # The setting's name or value may be a parameter.
            sql = sql_of_call(cursor, name, [_merging(cursor, joined).mogrify(*arguments[:2])], {})
        return joined, sql

    def query(name: str) -> Any:
        def run(cursor: Any, *arguments: Any, **options: Any) -> Any:
            if _owners[cursor]._joined.outer.loan.serves_hook():
                return getattr(kind, name)(cursor, *arguments, **options)
            joined, sql = prepare(cursor, name, arguments, options)
            if joined.controls(statements_of(sql)):
                return None if joined.outer.is_psycopg2 else cursor
            with joined.running(sql):
                return getattr(kind, name)(cursor, *arguments, **options)

        return run

    @contextmanager
    def copy(cursor: Any, *arguments: Any, **options: Any) -> Iterator[Any]:
        joined, sql = prepare(cursor, "copy", arguments, options)
        with joined.running(sql), kind.copy(cursor, *arguments, **options) as rows:
            yield rows

    def stream(cursor: Any, *arguments: Any, **options: Any) -> Iterator[Any]:
        """It reads all rows first, because the loop over them may use another connection."""
        joined, sql = prepare(cursor, "stream", arguments, options)
        with joined.running(sql):
            rows = list(kind.stream(cursor, *arguments, **options))
        yield from rows

    methods = {"copy": copy, "stream": stream, "connection": property(_owners.get), **{name: query(name) for name in QUERIES}}
    return type(kind.__name__, (kind,), {"__slots__": (), **{name: it for name, it in methods.items() if hasattr(kind, name)}})


def _merging(cursor: Any, joined: JoinedConnection) -> Any:
    """A cursor that can put parameters into SQL."""
    if hasattr(cursor, "mogrify"):
        return cursor
    from psycopg import ClientCursor

    return ClientCursor(joined.outer.driver)
