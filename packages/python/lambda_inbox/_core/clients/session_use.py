"""Finds the statements whose effect outlasts a handler's transaction. We cannot see into a function or a trigger.

The server cannot tell us instead: an unlock leaves no trace, and pg_settings omits custom settings. Resetting the session after each
message would undo the setup of the user's connect function, and make RDS Proxy pin the session."""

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

# These patterns match a lowercase statement without its comments and strings.
# A call's arguments, with up to two levels of nested parentheses.
ARGUMENTS = r"(?:[^()]|\((?:[^()]|\([^()]*\))*\))*"
LASTING_SETTING = (
    rf"(?:^|\b(?:begin|then)\s+)(?:re)?set\s+(?!\s|local\s|transaction\s|constraints\s)|\bset_config\s*\((?!{ARGUMENTS},\s*true\s*\))"
)
TEMPORARY_OBJECT = r"\b(?:create|replace|(?<!insert\s)into)\s+(?:(?:global|local)\s+)?temp(?:orary)?\s|^create\s[\w\s]*\spg_temp\."
OTHER_STATE = r"^(?:prepare|deallocate|listen|discard)\s|^declare\s.*\swith\s+hold\s"
LASTING = rf"(?s){LASTING_SETTING}|(?:{TEMPORARY_OBJECT})(?!.*\bon\s+commit\s+drop\b)|{OTHER_STATE}"

# Most queries start with one of these verbs and contain none of these hints, so they need no parsing.
PLAIN_VERBS = ("select", "insert", "update", "delete", "with")
HINTS = (";", "advisory", "set_config", "temp")


class SessionUse:
    has_lock = False
    has_unlocked = False
    # Whether the session has settings, temporary tables or other state that a new one would lack.
    has_changed = False
    # Whether the handler's code would have had a new connection for each message without the inbox.
    expects_new_session = False

    def see(self, sql: str) -> None:
        sql = sql.lower()
        if sql.lstrip().startswith(PLAIN_VERBS) and not any(hint in sql for hint in HINTS):
            return
        for statement in code_in(sql):
            self.has_changed |= bool(re.search(LASTING, statement))
            self.has_lock |= bool(re.search(r'\bpg_(try_)?advisory_lock(_shared)?"?\s*\(', statement))
            # Without a lock, pg_advisory_unlock_all is only a precaution.
            suffixes = "_shared|_all" if self.has_lock else "_shared"
            self.has_unlocked |= bool(re.search(rf'\bpg_advisory_unlock({suffixes})?"?\s*\(', statement))
