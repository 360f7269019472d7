"""What follows an error of Postgres. tests/conformance/errors has the cases."""

from __future__ import annotations

from typing import Literal

from ..ground.errors import sqlstate

Stage = Literal["claim", "handler", "commit"]
Action = Literal["reconnect", "outage", "busy", "again", "fail"]

# The session or its server is unfit, so another connection may work. Two characters stand for a class.
UNFIT = ("08", "28", "53", "57", "3D000", "25000", "25001", "25006", "25P02", "25P03", "26000", "42P05", "55000")

# After these the connection stays open, so no pool replaces it by itself.
STAYS_OPEN = ("25006", "26000", "42P05", "55000")

# A prepared statement may still have a type that a migration has replaced. See Rust's `may_be_caused_by_stale_type`.
STALE_TYPE = ("XX000", "42704", "42804", "42846", "42883")

# A prepared statement may have been deallocated, or may reject a valid value because its parameter still has the column's old type.
# asyncpg raises 22000 if it cannot encode the value.
STALE_STATEMENT = (*STALE_TYPE, "26000", "22000", "22003", "22007", "22008", "22P02")

# One of our statements may lack a privilege only because a handler's SET ROLE has stayed in effect.
LEFTOVER_ROLE = "42501"

# A short statement_timeout can end the wait for another delivery before the claim's lock_timeout does.
BUSY_STATES = ("55P03", "57014")

# No such schema, table, column or function; no right; no primary key.
NOT_SET_UP = ("3F000", "42P01", "42703", "42883", "42501", "42P10")


def action_of(stage: Stage, error: BaseException) -> Action:
    state = sqlstate(error)
    if state in ("40001", "40P01") or (stage, state) == ("commit", "55P03"):
        return "again"
    if stage != "claim":
        return "fail"
    if state in BUSY_STATES:
        return "busy"
    if not state or state.startswith(UNFIT):
        return "reconnect"
    return "outage" if state in NOT_SET_UP else "fail"
