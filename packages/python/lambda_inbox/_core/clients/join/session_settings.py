"""Tracks plain SETs. Without `join` such a setting lasts as long as its connection, and affects no other. With `join` it would reach
the application's other connections, which may serve another tenant, and the message's ROLLBACK would undo it."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from typing import Any, Literal
from weakref import WeakKeyDictionary

from ...ground.driver import is_a
from ...ground.errors import BoundaryViolation
from ...ground.place import place_of_caller
from ..base import PlainLink
from ..watch.run import current_run
from .savepoint_stack import SavepointStack
from .setting_changes import SettingChange

# These settings change no row, so they may reach other connections.
HARMLESS = r"\w+_timeout|application_name"

# These settings are not restored after a failed message, because they could keep the next claim from running.
ROLES = ("role", "session_authorization")

# The values with which code clears a setting instead of using RESET.
CLEARED = r"(?i)[\s,=](?:''|null|default)(?:$|\s*[,:])"

CROSSED = "a plain SET on one of the handler's connections would affect another, because with join they share a session: use SET LOCAL"


class SessionSettings:
    # False if the message's failure may have kept the application from resetting a setting, which must not reach the next message.
    must_restore = True

    def __init__(self, link: PlainLink, stack: SavepointStack):
        self._link = link
        self._stack = stack
        # For each joined connection, the plain SETs that would be in effect on it without `join`.
        self._expected: WeakKeyDictionary[object, dict[str, SettingChange]] = WeakKeyDictionary()
        self._committed: dict[str, SettingChange] = {}
        # The joined connections that have set lock_timeout. Without `join`, no other would have that timeout before their release.
        self._timeout_setters: set[Any] = set()
        # The initial values, if the pool opens a new connection for each checkout. A callback of the application may have set them.
        self._initial: dict[str, str | None] = {}

    def before_query(self, connection: object, changes: list[SettingChange], open: Collection[object], client: Any) -> None:
        """Gives the real connection the settings that the joined connection expects, or raises if we cannot."""
        actual = self._stack.session
        if not actual and not changes and not self._expected.setdefault(connection, {}):
            return
        reuse = _reuse_by(client)
        if reuse != "unchanged":
            # The next message must not inherit the connection either.
            self._link.reset_sql = None
        if reuse == "new":
            self._initial |= self._stack.values([change.name for change in changes if change.name not in (*self._initial, "all")])
        # Without `join`, the pool would hand out the connection with those settings again, but only after its release.
        inherits = reuse in ("unchanged", "unknown") and not any(self._expected.get(other) for other in open if other is not connection)
        if inherits and reuse == "unknown" and connection not in self._expected and not changes and (run := current_run()):
            run.object_to(CROSSED, place_of_caller())
        expected = self._expected.setdefault(connection, actual if inherits else {})
        if expected == actual:
            return
        if reuse == "new" and all(change.can_repeat for change in expected.values()):
            self._stack.leave()
            self._stack.set_later({name: self._initial.get(name) for name in actual}, is_local=False)
            self._stack.send_later(*(change.sql for change in expected.values()))
            self._stack.session = expected
        elif not changes:
            raise BoundaryViolation(CROSSED)

    def note(self, connection: object, changes: list[SettingChange]) -> None:
        for change in changes:
            # A cleanup in `finally` counts even if the error then rolls its transaction back.
            if change.is_reset or re.search(CLEARED, change.sql):
                self._committed = _after(change._replace(is_reset=True), self._committed)
            if change.name == "lock_timeout":
                self._timeout_setters.add(connection)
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

    def sets_lock_timeout(self, connection: object, earlier: list[SettingChange], running: Sequence[SettingChange]) -> bool:
        """Whether a plain SET of this message has chosen the timeout of the running query. `earlier` are those of its transaction."""
        inherits = any(setter is connection or setter.is_released for setter in self._timeout_setters)
        committed = self._committed.values() if inherits else ()
        # A RESET in the running query may come after the statement that has waited.
        sets = (change for change in running if not change.is_reset)
        changes = [change for change in (*committed, *earlier, *sets) if change.name in ("lock_timeout", "all")]
        return bool(changes) and not changes[-1].is_reset

    async def restore(self) -> None:
        """After the message's ROLLBACK, repeats the plain SETs that the application has committed. Raises if it cannot."""
        changes = [change for change in self._committed.values() if self.must_restore and (change.is_reset or change.name not in ROLES)]
        if not all(change.can_repeat for change in changes):
            raise BoundaryViolation("the rollback has undone a set_config that cannot be repeated")
        if changes:
            await self._link.commit(before=self._link.opening(None) + "".join(f"{change.sql}; " for change in changes))


def _after(change: SettingChange, settings: dict[str, SettingChange]) -> dict[str, SettingChange]:
    if not change.is_reset:
        return {**settings, change.name: change}
    return {name: kept for name, kept in settings.items() if change.name not in (name, "all")}


def _reuse_by(client: Any) -> Literal["unchanged", "new", "reset", "unknown"]:
    """What the client's pool hands out after a release: the same session, a new one, or one that the pool's `reset` has run on.
    A listener of SQLAlchemy may only observe the reset, so its effect is unknown."""
    if is_a(client, "sqlalchemy", "Engine"):
        if is_a(client.pool, "sqlalchemy", "NullPool"):
            return "new"
        modules = [str(getattr(listener, "__module__", "")) for listener in client.pool.dispatch.reset]
        return "unchanged" if all(module.startswith(("sqlalchemy.", "opentelemetry.")) for module in modules) else "unknown"
    if is_a(client, "psycopg_pool", "NullConnectionPool") or getattr(client, "minconn", None) == 0:
        return "new"
    return "reset" if getattr(client, "_reset", None) else "unchanged"
