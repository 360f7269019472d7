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
from .guest import Guest

JOINED_ALREADY = (
    "inbox.outside has used a session or connection that has joined the message's transaction: "
    "open a new one within it, in Flask by a new app_context(); or give create_inbox your scoped_session"
)

# Each stand-in has its own.
SETTINGS = ("autocommit", "isolation_level", "readonly", "read_only", "deferrable", "row_factory", "cursor_factory")

_owners: WeakKeyDictionary[Any, StandIn] = WeakKeyDictionary()


class _Info:
    """Some code commits only if it has found no transaction open."""

    def __init__(self, real: Any, status: int):
        self._real, self.transaction_status = real, type(real.transaction_status)(status)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._real, name)


class StandIn:
    _guest: Guest
    _lent: Any

    def __init__(self, guest: Guest, lent: Any):
        run = current_run()
        vars(self).update(_guest=guest, _lent=lent, _shared=run and run.shared, autocommit=guest.autocommit)
        # psycopg's pool would call it between two uses.
        guest.pool_resets = bool(getattr(self._shared, "_reset", None))

    @property
    def info(self) -> _Info:
        return _Info(self._lent.info, self._guest.status)

    @property  # type: ignore[misc]
    def __class__(self) -> Any:
        return self._lent.__class__

    def __getattr__(self, name: str) -> Any:
        if name == "__wrapped__":
            raise AttributeError(name)
        if name in ("pipeline", "tpc_begin", "lobject", "reset"):
            return lambda *_, **__: self._guest.host.refuse(f"{name}()")
        if name.startswith("set_") and name[4:] in SETTINGS:
            return lambda value: setattr(self, name[4:], value)
        return getattr(self._lent, name)

    def __setattr__(self, name: str, value: Any) -> None:
        if name not in SETTINGS:
            setattr(self._lent, name, value)
            return
        vars(self)[name] = value
        if name == "autocommit":
            self._guest.autocommit = value
        elif name == "isolation_level":
            self._guest.level = level_of(value.name if hasattr(value, "name") else LEVELS.get(value, value))
        elif name in ("readonly", "read_only"):
            self._guest.is_read_only = value in (True, "on")

    def cursor(self, *arguments: Any, **options: Any) -> Any:
        guest = self._guest if self._guest.host.loan.serves_hook() else self._active()
        factory = "cursor_factory" if guest.host.is_psycopg2 else "row_factory"
        if factory in vars(self) and len(arguments) < 2:
            options.setdefault(factory, vars(self)[factory])
        cursor = self._lent.cursor(*arguments, **options)
        real = unwrapped(cursor)
        real.__class__, _owners[real] = _joined(real.__class__), self
        return cursor

    def commit(self) -> None:
        self._active().end(commits=True)

    def rollback(self) -> None:
        self._guest.host.roll_back(self._guest)

    close = rollback

    def __enter__(self) -> Any:
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        self.rollback() if kind else self.commit()

    def _active(self) -> Guest:
        guest, run = self._guest, current_run()
        loan: Any = run.loan if run and run.joins else None
        if not guest.host.loan.is_over:
            if not run and not guest.is_tx:
                guest.host.loan.fail(BoundaryViolation(JOINED_ALREADY))
        elif run and loan and run.shared is self._shared and not guest.is_tx:
            # The program has kept its connection since an earlier message.
            guest.host, vars(self)["_lent"] = loan.host, loan.lent
        else:
            (loan or guest.host.loan).fail(BoundaryViolation.late())
        return guest


class Psycopg2StandIn(StandIn):
    def __enter__(self) -> Any:
        """The block is a transaction also with autocommit."""
        self._active().begin()
        return self

    @property
    def status(self) -> int:
        """STATUS_BEGIN or STATUS_READY."""
        return 2 if self._guest.status else 1

    def get_transaction_status(self) -> int:
        return self._guest.status

    def set_isolation_level(self, level: int | None) -> None:
        self.rollback()
        self.autocommit, self.isolation_level = level == 0, level or None

    def set_session(self, *arguments: Any, **options: Any) -> None:
        for name, value in (*zip(("isolation_level", "readonly", "deferrable", "autocommit"), arguments), *options.items()):
            if value is not None:
                setattr(self, name, value)


class PsycopgStandIn(StandIn):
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

        guest, commits = self._active(), False
        block = SimpleNamespace(connection=self, savepoint_name=savepoint_name, force_rollback=force_rollback)
        is_nested, name = guest in guest.host.open, savepoint_name or f"block_{id(block)}"
        guest.savepoint("savepoint", name) if is_nested else guest.begin()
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
                    guest.savepoint(verb, name)


@lru_cache(32)
def _joined(kind: Any) -> Any:
    """A class of cursors whose queries belong to their stand-in's transaction."""

    def prepare(cursor: Any, name: str, arguments: Any, options: Any) -> tuple[Guest, str]:
        guest, sql = _owners[cursor]._active(), sql_of_call(cursor, name, arguments, options)
        if name == "execute" and arguments[1:] and re.search(r"(?i)^\s*set\s|set_config", sql):
            # The setting's name or value may be a parameter.
            sql = sql_of_call(cursor, name, [_merging(cursor, guest).mogrify(*arguments[:2])], {})
        return guest, sql

    def query(name: str) -> Any:
        def run(cursor: Any, *arguments: Any, **options: Any) -> Any:
            if _owners[cursor]._guest.host.loan.serves_hook():
                return getattr(kind, name)(cursor, *arguments, **options)
            guest, sql = prepare(cursor, name, arguments, options)
            if guest.controls(statements_of(sql)):
                return None if guest.host.is_psycopg2 else cursor
            with guest.running(sql):
                return getattr(kind, name)(cursor, *arguments, **options)

        return run

    @contextmanager
    def copy(cursor: Any, *arguments: Any, **options: Any) -> Iterator[Any]:
        guest, sql = prepare(cursor, "copy", arguments, options)
        with guest.running(sql), kind.copy(cursor, *arguments, **options) as rows:
            yield rows

    def stream(cursor: Any, *arguments: Any, **options: Any) -> Iterator[Any]:
        """It reads all rows first, because the loop over them may use another connection."""
        guest, sql = prepare(cursor, "stream", arguments, options)
        with guest.running(sql):
            rows = list(kind.stream(cursor, *arguments, **options))
        yield from rows

    methods = {"copy": copy, "stream": stream, "connection": property(_owners.get), **{name: query(name) for name in QUERIES}}
    return type(kind.__name__, (kind,), {"__slots__": (), **{name: it for name, it in methods.items() if hasattr(kind, name)}})


def _merging(cursor: Any, guest: Guest) -> Any:
    """A cursor that can put parameters into SQL."""
    if hasattr(cursor, "mogrify"):
        return cursor
    from psycopg import ClientCursor

    return ClientCursor(guest.host.driver)
