"""A plain SET lasts as long as its connection. Joined, it also reaches the program's other connections, which may serve another tenant."""

from __future__ import annotations

import re
from collections.abc import Collection
from weakref import WeakKeyDictionary

from ...ground.errors import BoundaryViolation

SET_CONFIG = r"(?is)set_config\s*\(\s*'([\w.]+)'.*?,\s*'?(t|true|f|false)'?(?:::\w+)?\s*\)"
# Limits of time change no row.
PLAIN_SET = r"(?i)\s*(?:re)?set\s+(?!\s|local\b|transaction\b|constraints\b|\w+_timeout\b|application_name\b)"

CROSSED = "a plain SET on one of the handler's connections would reach another, because with join they are one: use SET LOCAL"


class SessionSettings:
    """We know the settings only by the last query that has changed one."""

    def __init__(self) -> None:
        self._last = ""
        self._expected: WeakKeyDictionary[object, str] = WeakKeyDictionary()

    def see(self, guest: object, sql: str, open: Collection[object], pool_resets: bool) -> None:
        if re.match(PLAIN_SET, sql) or any(is_local[0] in "fF" for _, is_local in re.findall(SET_CONFIG, sql)):
            if pool_resets:
                raise BoundaryViolation(CROSSED)
            self._last = self._expected[guest] = sql
        # Alone, it may get the same connection, but only if that is free.
        is_taken = any(self._expected.get(it) for it in open if it is not guest)
        if self._expected.setdefault(guest, "" if is_taken else self._last) != self._last:
            raise BoundaryViolation(CROSSED)
