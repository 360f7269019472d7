"""Reads errors. Recognises that the inbox's tables are missing, or that the role may not use them."""

from __future__ import annotations

import re

FIX = (
    "the inbox cannot be used: run the migrations (`python -m lambda_inbox migrate`), check the schema's name and grant the "
    "role USAGE on the schema, SELECT and INSERT on its inbox table and EXECUTE on its functions"
)


def sqlstate(error: BaseException | None) -> str:
    states = (getattr(it, "sqlstate", None) or getattr(it, "pgcode", None) for it in _chain(error))
    return str(next(filter(None, states), ""))


def is_unstorable(error: BaseException | None) -> bool:
    """Whether the database has refused a value, such as a character that its encoding lacks."""
    return sqlstate(error).startswith(("22", "0A"))


def could_not_connect(error: BaseException | None) -> bool:
    """psycopg and psycopg2 give no SQLSTATE if the server refuses a connection."""
    kinds = (kind for it in _chain(error) for kind in type(it).__mro__)
    return not sqlstate(error) and any(it.__name__ == "OperationalError" and it.__module__.startswith("psycopg") for it in kinds)


def first_line(error: BaseException) -> str:
    """Databases quote values in the other lines."""
    try:
        text = str(error)
    except Exception:  # noqa: BLE001 - a handler can raise anything, and its record must still be parked
        text = "it has no text"
    return f"{type(error).__name__}: {(text.splitlines() or [''])[0]}"


def printable(id: object) -> str:
    """An id for the log. On RabbitMQ the producer chooses it, and must not be able to begin a line."""
    return re.sub("[\0-\x1f\x7f-\x9f\u2028\u2029]", "\ufffd", str(id))


def name_the_fix(error: Exception, fix: str = FIX) -> None:
    """For the errors of our own queries. The error keeps its type, because callers may catch it."""
    # No such schema, table, function or column; no right.
    if sqlstate(error) in ("3F000", "42P01", "42883", "42703", "42501") and error.args:
        reason = str(error.args[0]).partition("\n")[0]
        error.args = (f"{fix}: {reason}", *error.args[1:])


def _chain(error: BaseException | None) -> list[BaseException]:
    """The error, and its causes. Django and SQLAlchemy wrap the driver's error."""
    errors: list[BaseException] = []
    while error is not None and not any(error is it for it in errors):
        errors.append(error)
        error = error.__cause__
    return errors
