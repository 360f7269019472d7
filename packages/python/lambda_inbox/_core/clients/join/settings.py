"""A plain SET lasts as long as its connection. Joined, it also reaches the program's other connections, which may serve another tenant."""

from __future__ import annotations

import re
from collections.abc import Collection
from weakref import WeakKeyDictionary

from ...ground.errors import BoundaryViolation
from ...ground.statement import statements_of

SET_CONFIG = r"(?is)set_config\s*\(\s*'([\w.]+)'.*?,\s*'?(t|true|f|false)'?(?:::\w+)?\s*\)"
# Limits of time change no row.
PLAIN_SET = r'(?i)(re)?set\s+(?:session\s+)?"?(?!local\b|session\b|transaction\b|constraints\b|\w+_timeout\b|application_name\b)([\w.]+)'

CROSSED = "a plain SET on one of the handler's connections would reach another, because with join they are one: use SET LOCAL"


class SessionSettings:
    """For each setting, the query that has set it stands for its value."""

    def __init__(self) -> None:
        self._real: dict[str, str] = {}
        self._expected: WeakKeyDictionary[object, dict[str, str]] = WeakKeyDictionary()

    def see(self, joined: object, sql: str, open: Collection[object], pool_resets: bool) -> None:
        # Alone, it may get the same connection, but only if that is free.
        is_taken = any(self._expected.get(it) for it in open if it is not joined)
        expected = self._expected.setdefault(joined, {} if is_taken else dict(self._real))
        changes = [(found[2].lower(), bool(found[1])) for it in statements_of(sql) if (found := re.match(PLAIN_SET, it))]
        changes += [(name.lower(), False) for name, is_local in re.findall(SET_CONFIG, sql) if is_local[0] in "fF"]
        if pool_resets if changes else expected != self._real:
            raise BoundaryViolation(CROSSED)
        for settings in self._real, expected:
            for name, is_reset in changes:
                if not is_reset:
                    settings[name] = sql
                elif name == "all":
                    settings.clear()
                else:
                    settings.pop(name, None)
