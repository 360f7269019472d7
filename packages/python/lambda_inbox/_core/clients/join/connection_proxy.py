"""The object that the application gets with `join` in place of a connection of psycopg or psycopg2."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from types import SimpleNamespace
from typing import Any

from ...ground.errors import BoundaryViolation
from ...ground.sql import level_of
from ..psycopg2 import LEVELS
from ..watch.run import current_run
from .joined_connection import JoinedConnection
from .joined_cursor import join_cursor

JOINED_ALREADY = (
    "code in inbox.outside used a session or connection that has joined the message's transaction: open a new one there (in Flask, with "
    "a new app_context()), or pass your scoped_session to create_inbox"
)

# Each proxy has its own values for these attributes.
SETTINGS = ("autocommit", "isolation_level", "readonly", "read_only", "deferrable", "row_factory", "cursor_factory")


class _Info:
    """Reports the proxy's own transaction status, because some code commits only if it found no transaction open."""

    def __init__(self, real: Any, status: int):
        self._real = real
        self.transaction_status = type(real.transaction_status)(status)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._real, name)


class ConnectionProxy:
    _joined: JoinedConnection
    _lent: Any

    def __init__(self, joined: JoinedConnection, lent: Any):
        run = current_run()
        vars(self).update(_joined=joined, _lent=lent, _shared=run and run.shared, autocommit=joined.autocommit)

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
        join_cursor(cursor, self)
        return cursor

    def commit(self) -> None:
        self._active().commit()

    def rollback(self) -> None:
        self._joined.outer.roll_back(self._joined)

    def close(self) -> None:
        self.rollback()
        self._joined.is_released = True
        self._joined.outer.loan.release()

    def __enter__(self) -> Any:
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        self.rollback() if kind else self.commit()

    def _active(self) -> JoinedConnection:
        """The joined connection for the caller's next statement. Raises if the caller must not use it."""
        joined = self._joined
        loan = joined.outer.loan
        run = current_run()
        caller_has_failed = bool(run and run.is_over)
        if loan.is_read_only and not caller_has_failed:
            loan.release()
        if not loan.is_over:
            if joined.is_tx or loan.is_read_only:
                return joined
            if not run:
                loan.fail(BoundaryViolation(JOINED_ALREADY))
            # A failed message's job must not write in the next message. A daemon thread may be working for the next message.
            if caller_has_failed and run.loan is not loan and not threading.current_thread().daemon:
                raise BoundaryViolation.late()
            return joined
        # On another connection, a read would lack the settings, and could return the rows of another tenant.
        would_lose_settings = caller_has_failed and joined.depends_on_settings
        if not (run and run.joins and run.shared is self._shared) or joined.is_tx or would_lose_settings:
            (run.loan if run and run.joins else loan).fail(BoundaryViolation.late())
        # The application has kept this connection beyond the end of its message.
        new_loan: Any = run.active_loan()
        joined.outer = new_loan.outer
        vars(self)["_lent"] = new_loan.lent
        return joined


class Psycopg2Proxy(ConnectionProxy):
    def __enter__(self) -> Any:
        """The block is a transaction even in autocommit mode."""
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
        self.autocommit = level == 0
        self.isolation_level = level or None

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
        """Joins the queries of a cursor that was not created by `cursor()`, because psycopg acquires this lock for each query."""
        with self._active().running(""), self._lent.lock:
            yield

    @contextmanager
    def transaction(self, savepoint_name: str | None = None, force_rollback: bool = False) -> Iterator[Any]:
        from psycopg import Rollback

        joined = self._active()
        commits = False
        block = SimpleNamespace(connection=self, savepoint_name=savepoint_name, force_rollback=force_rollback)
        is_nested = joined in joined.outer.open
        name = savepoint_name or f"block_{id(block)}"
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
