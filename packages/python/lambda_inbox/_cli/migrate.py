"""Creates or upgrades the tables with the driver that the user has."""

import asyncio
import importlib
import os
import re
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from .._setup import sqlstate

# Runs SQL. If it is a SELECT, returns the first row.
Run = Callable[[str], Any]

CONNECT_SECONDS = 10

# The pauses before each retry, if another transaction was in the way. Consumers go on meanwhile.
PAUSES = [0.2, 0.4, 0.8, 1.6]

FIXES = {
    "42501": "; the role must own the inbox's tables and have CREATE on the schema, or CREATE on the database if the schema "
    "does not exist yet",
    "55P03": "; another transaction holds a lock for too long: let it finish, or end its session, then run this again",
}


def script() -> str:
    """The schema's name stands in double quotes, and in the name of the lock."""
    return re.sub(r'("|/ddl/)lambda_inbox', rf"\g<1>{_schema()}", Path(__file__).with_name("migrate.sql").read_text("utf-8"))


def migrate() -> str:
    """Returns what to tell the user."""
    upgrade, versions, commit = script().rstrip().rsplit("\n", 2)
    run, pauses = _connect(), list(PAUSES)
    while True:
        try:
            run(upgrade)
            before, after = run(versions)
            run(commit)
            result = f"were up to date: version {after}" if before == after else f"went from version {before} to {after}"
            return f"The tables in {_schema()} {result}."
        except Exception as error:
            if sqlstate(error) not in ("55P03", "40P01") or not pauses:
                fix = FIXES.get(sqlstate(error), "")
                raise RuntimeError(f"schema {_schema()} could not be migrated: {_first_line(error)}{fix}") from error
            run("ROLLBACK")
            time.sleep(pauses.pop(0))


def _schema() -> str:
    name = os.environ.get("LAMBDA_INBOX_SCHEMA") or "lambda_inbox"
    if re.fullmatch(r"(?ai)(?!pg_)[a-z_][\w$]{0,62}", name):
        return name
    raise RuntimeError(
        f"LAMBDA_INBOX_SCHEMA: {name!r} is not usable: take a letter or underscore, then letters, digits, underscores or dollar "
        "signs, at most 63 bytes, not beginning with pg_"
    )


def _connect() -> Run:
    # SQLAlchemy's URLs name a driver.
    url = re.sub(r"^postgresql\+\w+:", "postgresql:", os.environ.get("DATABASE_URL", "").strip())
    # Drivers quote what they cannot read in their errors, and that may be a part of the password.
    if not re.fullmatch(r"postgres(ql)?://([^@/?#\s]*@)?[^@]*", url) or re.search(r"%(?![0-9a-fA-F]{2})", url):
        raise RuntimeError(
            "set DATABASE_URL to a URL like postgres://owner:password@localhost/shop; in a password, write %40 for @, %2F for /, "
            "%3F for ?, %23 for # and %25 for %"
        )
    for name, connect in ("psycopg", _with_cursor), ("psycopg2", _with_cursor), ("asyncpg", _with_loop):
        try:
            driver = importlib.import_module(name)
        except ImportError:
            continue
        try:
            return connect(driver, url)
        except Exception as error:
            reason = _first_line(error).replace(url, "...")
            raise RuntimeError(f"no connection to the database of DATABASE_URL: {reason}") from error
    raise RuntimeError(
        'no driver was found: run `pip install "psycopg[binary]"`, or '
        '`python -m lambda_inbox migrate --print | psql -v ON_ERROR_STOP=1 "$DATABASE_URL"`'
    )


def _with_cursor(driver: Any, url: str) -> Run:
    connection = driver.connect(url, connect_timeout=CONNECT_SECONDS)
    connection.autocommit = True
    cursor = connection.cursor()

    def run(sql: str) -> Any:
        cursor.execute(sql)
        return cursor.fetchone() if sql.startswith("SELECT") else None

    return run


def _with_loop(driver: Any, url: str) -> Run:
    wait = asyncio.new_event_loop().run_until_complete
    # Behind a pooler, a prepared statement would stay in somebody else's session.
    connection = wait(driver.connect(url, timeout=CONNECT_SECONDS, statement_cache_size=0))
    return lambda sql: wait(connection.fetchrow(sql) if sql.startswith("SELECT") else connection.execute(sql))


def _first_line(error: Exception) -> str:
    return str(error).partition("\n")[0] or type(error).__name__
