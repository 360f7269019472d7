"""Tracks plain SETs. Without `join` such a setting lasts as long as its connection, and affects no other. With `join` it would reach
the application's other connections, which may serve another tenant, and the message's ROLLBACK would undo it."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from typing import Any, Literal
from weakref import WeakKeyDictionary

from ...ground.driver import is_a
from ...ground.errors import BoundaryViolation
from ...ground.sql import _literal
from ..base import PlainLink
from .savepoint_stack import SavepointStack
from .setting_changes import SettingChange

# These settings change no row, so they may reach other connections.
HARMLESS = r"\w+_timeout|application_name"

CROSSED = "a plain SET on one of the handler's connections would reach another, because with join they are one: use SET LOCAL"


class SessionSettings:
    def __init__(self, link: PlainLink, stack: SavepointStack):
        self._link = link
        self._stack = stack
        # For each joined connection, the plain SETs that would be in effect on it without `join`.
        self._expected: WeakKeyDictionary[object, dict[str, SettingChange]] = WeakKeyDictionary()
        self._committed: dict[str, SettingChange] = {}

    def before_query(self, connection: object, has_changes: bool, open: Collection[object], client: Any) -> None:
        """Gives the real connection the settings that the joined connection expects, or raises if we cannot."""
        actual = self._stack.session
        if not actual and not has_changes and not self._expected.setdefault(connection, {}):
            return
        reuse = _reuse_by(client)
        if reuse != "unchanged":
            # The next message must not inherit the connection either.
            self._link.reset_sql = None
        # Without `join`, the pool would hand out the connection with those settings again, but only after its release.
        inherits = reuse == "unchanged" and not any(self._expected.get(other) for other in open if other is not connection)
        expected = self._expected.setdefault(connection, actual if inherits else {})
        if expected == actual:
            return
        if reuse == "new" and all(change.can_repeat for change in expected.values()):
            self._stack.leave()
            self._stack.send_later(*(f"SELECT set_config({_literal(name)}, NULL, false)" for name in actual))
            self._stack.send_later(*(change.sql for change in expected.values()))
            self._stack.session = expected
        elif not has_changes:
            raise BoundaryViolation(CROSSED)

    def note(self, connection: object, changes: list[SettingChange]) -> None:
        for change in changes:
            if not re.fullmatch(HARMLESS, change.name):
                self._stack.session = _after(change, self._stack.session)
                self._expected[connection] = _after(change, self._expected[connection])

    @contextmanager
    def rolling_back(self, connection: object) -> Iterator[None]:
        """A connection expects its own rollback to undo its plain SETs."""
        was_in_step = self._expected.get(connection) == self._stack.session
        yield
        if was_in_step:
            self._expected[connection] = self._stack.session

    def commit(self, changes: list[SettingChange]) -> None:
        for change in changes:
            # The order matters, as with RESET ALL.
            self._committed.pop(change.name, None)
            self._committed[change.name] = change

    async def restore(self) -> None:
        """After the message's ROLLBACK, repeats the plain SETs that the application has committed. Raises if it cannot."""
        if not all(change.can_repeat for change in self._committed.values()):
            raise BoundaryViolation("the rollback has undone a set_config that cannot be repeated")
        if self._committed:
            await self._link.commit(before=self._link.opening(None) + "".join(f"{change.sql}; " for change in self._committed.values()))


def _after(change: SettingChange, settings: dict[str, SettingChange]) -> dict[str, SettingChange]:
    if not change.is_reset:
        return {**settings, change.name: change}
    return {name: kept for name, kept in settings.items() if change.name not in (name, "all")}


def _reuse_by(client: Any) -> Literal["unchanged", "new", "unknown"]:
    """What the client's pool hands out after a release: the same session, a new one with the default settings, or one that a callback
    of the application has set up or reset."""
    if is_a(client, "sqlalchemy", "Engine"):
        events = client.pool.dispatch
        keeps_none = is_a(client.pool, "sqlalchemy", "NullPool")
        callbacks = [*events.connect, *events.first_connect] if keeps_none else events.reset
        has_callback = any(
            not str(getattr(callback, "__module__", "")).startswith(("sqlalchemy.", "opentelemetry.")) for callback in callbacks
        )
    else:
        keeps_none = is_a(client, "psycopg_pool", "NullConnectionPool") or getattr(client, "minconn", None) == 0
        has_callback = bool(getattr(client, "_configure" if keeps_none else "_reset", None))
    if has_callback:
        return "unknown"
    return "new" if keeps_none else "unchanged"
