"""Reads errors. Recognises that the inbox's tables are missing, or that the role may not use them."""

from __future__ import annotations

import re
from typing import Any

FIX = (
    "the inbox cannot be used: run the migrations (`python -m lambda_inbox migrate`), check the schema's name and grant the "
    "role USAGE on the schema, SELECT and INSERT on its inbox table and EXECUTE on its functions"
)

# The errors of int(), float(), fromisoformat() and strptime() go on to quote their input, which often comes from the body.
QUOTES_INPUT = re.compile(
    r"(invalid literal for int\(\) with base \d+:|could not convert string to float:|Invalid isoformat string:|unconverted data remains:"
    r"|time data(?= ['\"])) .*"
)

# What follows a scheme. JSON may escape the slashes.
SLASHES = r":(?://|\\/\\/)"
# The start of a URL, unless it names a source file in a stack trace.
REMOTE = rf"(?<!\bfile)(?<!\bwebpack){SLASHES}"
# It ends at the path or query, or at the next URL of a list.
AUTHORITY = rf"(?:(?!{SLASHES})[^\s/?])*"
# The rest of the word, without closing punctuation.
REST = r"""\S*[^\s.,:;'")\]}>]"""
# If a colon isn't followed by a port, the next `/` or `?` may be inside a password, so the host is hidden too.
BEFORE_POSSIBLE_PASSWORD = rf"{REMOTE}(?=[^\s/?:\[]*(?!{SLASHES}):(?![0-9]+\\?[/?]){AUTHORITY}[/?])"
# requests and urllib3 quote a path without its host, after `url: `.
BEFORE_BARE_PATH = rf"""url(?:['"]?: | (?=['"])){AUTHORITY}/"""

URL_LOGIN = rf"({SLASHES})[^\s/?]*@"
URL_PATH = rf"(?i)({BEFORE_POSSIBLE_PASSWORD}|{REMOTE}{AUTHORITY}/|{BEFORE_BARE_PATH}){REST}"
URL_QUERY = rf"([?&#](?=[^\s,?&#=]+=)|\?(?=[A-Za-z0-9])){REST}"


class BoundaryViolation(Exception):
    """The handler has broken its transaction. That is a bug in it, and the text names the fix."""

    @classmethod
    def ended(cls) -> BoundaryViolation:
        return cls(
            "the inbox begins the transaction, and commits after the handler returns: remove the handler's own BEGIN, COMMIT or "
            "ROLLBACK, including `with tx:`, or enable join. To roll back, raise an error or use a savepoint"
        )

    @classmethod
    def late(cls) -> BoundaryViolation:
        return cls(
            "the message's transaction has ended, so this code can no longer use its tx or cursors: create a new cursor for each message, "
            "and make the handler wait for its threads and tasks"
        )

    @classmethod
    def swallowed(cls) -> BoundaryViolation:
        return cls(
            "the handler caught an SQL error and continued, but its transaction had failed: let the error propagate, or run that "
            "statement in a savepoint (a nested transaction)"
        )


class Unusable(TypeError):
    """The client cannot work as it is set up, so no retry helps."""

    @classmethod
    def by_mode(cls, is_async: bool) -> Unusable:
        if is_async:
            return cls("the database client is asynchronous, so the handler must be an `async def`")
        return cls("the database client is synchronous, so the handler must be a `def` without `async`")


def real_error(error: BaseException) -> BaseException:
    """The first error within an ExceptionGroup, or within the BatchProcessingError of Powertools."""
    # SQLAlchemy wraps what a fence raises.
    if isinstance(refusal := getattr(error, "orig", None), BoundaryViolation):
        return refusal
    inner = getattr(error, "child_exceptions", None) or getattr(error, "exceptions", None)
    first = inner[0] if isinstance(inner, (list, tuple)) and inner else None
    # Powertools keeps what sys.exc_info() returns.
    first = first[1] if isinstance(first, tuple) and len(first) == 3 else first
    return real_error(first) if isinstance(first, BaseException) and first is not error else error


def follows_from(error: BaseException | None, cause: BaseException | None) -> bool:
    """Whether the error was raised while the cause was handled."""
    return error is not None and (error is cause or follows_from(error.__context__, cause))


def sqlstate(error: BaseException | None) -> str:
    states = (getattr(it, "sqlstate", None) or getattr(it, "pgcode", None) or _fields(it).get("C") for it in _chain(error))
    return str(next(filter(None, states), ""))


def is_unstorable(error: BaseException | None) -> bool:
    """Whether the database has refused a value, such as a character that its encoding lacks."""
    return sqlstate(error).startswith(("22", "0A"))


def is_lock_timeout(error: BaseException | None) -> bool:
    """NOWAIT has the same SQLSTATE, but only a timeout is raised by the server's handler for interrupts."""
    return sqlstate(error) == "55P03" and _routine(error) == "ProcessInterrupts"


def could_not_connect(error: BaseException | None) -> bool:
    """psycopg and psycopg2 give no SQLSTATE if the server refuses a connection."""
    kinds = (kind for it in _chain(error) for kind in type(it).__mro__)
    return not sqlstate(error) and any(it.__name__ == "OperationalError" and it.__module__.startswith("psycopg") for it in kinds)


def is_disconnect(error: BaseException | None) -> bool:
    """Whether the connection is lost. If the server could not say so any more, there is no SQLSTATE."""
    if state := sqlstate(error):
        return state.startswith(("08", "57P", "25P03"))
    return could_not_connect(error) or any(isinstance(it, OSError) for it in _chain(error))


def is_validation_error(error: BaseException) -> bool:
    """Whether it is the ValidationError of pydantic 2."""
    return type(error).__module__.startswith("pydantic_core") and type(error).__name__ == "ValidationError"


def first_line(error: BaseException) -> str:
    """Databases and pydantic quote values in the other lines. If a value itself is refused, the first line quotes it too."""
    error = real_error(error)
    is_sqlalchemy = type(error).__module__.startswith("sqlalchemy.")
    state = sqlstate(error)
    quotes = state.startswith("22") or (is_sqlalchemy and type(error).__name__ == "StatementError")
    if quotes:
        error = next((it for it in reversed(_chain(error)) if sqlstate(it)), getattr(error, "orig", None) or error)
    try:
        text = _headline(error) if is_validation_error(error) else str(error)
    except Exception:  # noqa: BLE001 - a handler can raise anything, and its record must still be parked
        text = "(no message)"
    # pg8000 prints all fields of the server's error in one line. So does `repr` with the other drivers.
    message = next((it["M"] for it in map(_fields, _chain(error)) if it), "...")
    text = re.sub(r"\{'S': '.*", lambda _: message, text)
    text = re.split(r"(?:\\n| )(?:DETAIL: |\[SQL: |\[parameters: )", (text.splitlines() or [""])[0])[0]
    # After a failed flush, SQLAlchemy repeats the first error.
    text = re.sub(r"(?i)(original exception was|due to an exception):.*", r"\1 ...", text) if is_sqlalchemy else text
    # The outbox's refusals come from RAISE. They name the fix, and quote no body.
    is_refusal = state == "22023" and _routine(error) in ("", "exec_stmt_raise")
    is_bad_search_query = state == "42601" and ': "' in text
    text = re.sub("""[:"'].*""", "...", text) if (quotes and not is_refusal) or is_bad_search_query else text
    text = QUOTES_INPUT.sub(r"\1 ...", text)
    return f"{type(error).__name__}: {redact_urls(text)}"


def redact_urls(text: str) -> str:
    """Replaces the login, the path and the query of each URL with `...`, because HTTP clients quote the URL in their errors, with any
    password, API key or webhook token. tests/conformance/errors has the rule."""
    without_logins = re.sub(URL_LOGIN, r"\1...@", text)
    return re.sub(URL_QUERY, r"\1...", re.sub(URL_PATH, r"\1...", without_logins))


def printable(id: object) -> str:
    """An id for the log. On RabbitMQ the producer chooses it, and must not be able to begin a line."""
    return re.sub("[\0-\x1f\x7f-\x9f\u2028\u2029]", "\ufffd", str(id))


def name_the_fix(error: BaseException, fix: str = FIX) -> None:
    """For the errors of our own queries. The error keeps its type, because callers may catch it."""
    # No such schema, table, function or column; no right.
    if sqlstate(error) not in ("3F000", "42P01", "42883", "42703", "42501"):
        return
    if fields := _fields(error):
        fields["M"] = f"{fix}: {fields['M']}"
    elif error.args:
        reason = str(error.args[0]).partition("\n")[0]
        error.args = (f"{fix}: {reason}", *error.args[1:])


def _headline(validation_error: Any) -> str:
    """The first line of pydantic's message. The whole message has three more lines for each invalid field, and can be huge."""
    count = validation_error.error_count()
    return f"{count} validation error{'' if count == 1 else 's'} for {validation_error.title}"


def _routine(error: BaseException | None) -> str:
    """The function in the server's source code that has raised the error."""
    names = (
        getattr(getattr(it, "diag", None), "source_function", None) or getattr(it, "server_source_function", None) or _fields(it).get("R")
        for it in _chain(error)
    )
    return str(next(filter(None, names), ""))


def _fields(error: BaseException) -> dict[str, str]:
    """pg8000 keeps the server's error as it came: C is the SQLSTATE, and M the message."""
    fields = error.args[0] if error.args else None
    return fields if isinstance(fields, dict) and fields.keys() >= {"S", "C", "M"} else {}


def _chain(error: BaseException | None) -> list[BaseException]:
    """The error, and its causes. Django and SQLAlchemy wrap the driver's error."""
    errors: list[BaseException] = []
    while error is not None and not any(error is it for it in errors):
        errors.append(error)
        error = error.__cause__
    return errors


class Duplicate(Exception):
    """Raised by `claim`, so that your transaction is rolled back."""


class Incomplete(Exception):
    """Raised when a record has not finished, and no response can say so. Let it reach Lambda, or the failed records are lost."""


class Unconfirmed(ConnectionError):
    def __init__(self) -> None:
        super().__init__("the wait for the synchronous standby was cancelled, so the standby may lack the commit")


class Outage(Exception):
    """The database does not answer. Before the handlers have run, this fails an invocation of create_inbox."""
