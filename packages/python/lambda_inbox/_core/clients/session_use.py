"""Finds the statements whose effect outlasts a handler's transaction. We cannot see into a function or a trigger.

The server cannot tell us instead: an unlock leaves no trace, and pg_settings omits custom settings. Resetting the session after each message
would undo the setup of the user's connect function, and make RDS Proxy pin the session."""

from __future__ import annotations

import re

from ..ground.statement import code_in

EARLY_UNLOCK = (
    "the handler released an advisory lock before its message had committed, so the next holder could read outdated rows: take the lock "
    "with pg_advisory_xact_lock or pg_try_advisory_xact_lock, and remove the unlock"
)

# Releases a handler's session locks. It shares a query with the COMMIT or ROLLBACK, so that a pooler cannot switch sessions in between.
# Other handlers don't get it, because the application may hold a lock of its own there.
UNLOCK = "SELECT pg_advisory_unlock_all()"


class SessionUse:
    has_lock = False
    has_unlocked = False

    def see(self, sql: str) -> None:
        if "advisory" not in sql.lower():
            return
        for statement in code_in(sql.lower()):
            self.has_lock |= bool(re.search(r'\bpg_(try_)?advisory_lock(_shared)?"?\s*\(', statement))
            # Without a lock, pg_advisory_unlock_all is only a precaution.
            suffixes = "_shared|_all" if self.has_lock else "_shared"
            self.has_unlocked |= bool(re.search(rf'\bpg_advisory_unlock({suffixes})?"?\s*\(', statement))
