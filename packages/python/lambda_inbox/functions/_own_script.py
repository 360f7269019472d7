"""Runs the user's own script. An error names its line, and quotes none of its strings, which may be passwords."""

from __future__ import annotations

import pkgutil
import re
import time
from contextlib import suppress

from .._core.connection.open import Run, first_line
from .._core.ground.errors import sqlstate

# The seconds that the search for a line may need. With less time, we report the error without its line.
SEARCH_MAX = 4


def check_own_script(script: str) -> None:
    """Refuses a script that was read from a file in another encoding.

    A decoder replaces its invalid bytes with U+FFFD, which would be stored in place of the text, and psycopg drops what follows a NUL.
    """
    if found := re.search("[\0\ufffd]", script):
        line = 1 + script.count("\n", 0, found.start())
        raise ValueError(
            f"nothing was migrated, because line {line} of your own SQL has a NUL or a replacement character; save the file as UTF-8, "
            r"or if you mean U+FFFD, write U&'\FFFD'"
        )


def run_own_script(run: Run, script: str, until: float) -> None:
    """The lock makes two runs wait for each other, because `CREATE TABLE IF NOT EXISTS` fails if both run it at once."""
    # `run` would take a script that begins with SELECT for a single statement. Editors on Windows put a byte order mark first.
    script = "/**/" + script.removeprefix("\ufeff")
    try:
        # The server must give up by itself. An ALTER TABLE that still waited after our answer would hold up each consumer.
        run(f"BEGIN; SET LOCAL statement_timeout = {max(round(1000 * (until - time.monotonic())), 0) + 500}")
        run("SELECT pg_advisory_xact_lock(hashtextextended('lambda-inbox own sql', 0))")
        # While an ALTER TABLE waits for a lock, all consumers wait behind it.
        run("SET LOCAL lock_timeout = '10s'")
        run(script)
        run("COMMIT")
    except Exception as error:  # noqa: BLE001 - each driver has its own errors
        # Postgres quotes the token at a syntax error. That can be a string, or after an open quote the rest of the script.
        message = re.sub(""" at or near ".*['$ ].*""", "", first_line(error))
        place = ""
        with suppress(Exception):
            if line := _find_line(run, script, error, message, until):
                place = f"line {line} of "
        # The driver's error may quote the script, and that may hold a password.
        raise RuntimeError(f"the inbox's tables are ready, but {place}your own SQL failed: {message}") from None


def _find_line(run: Run, script: str, error: Exception, message: str, until: float) -> int:
    """Returns 0 if it finds none."""
    if position := getattr(getattr(error, "diag", None), "statement_position", None) or getattr(error, "position", None):
        return 1 + script[: int(position) - 1].count("\n")
    if time.monotonic() + SEARCH_MAX > until:
        return 0
    # It is a copy of failing_line.sql of the crate lambda-inbox-functions.
    search = (pkgutil.get_data("lambda_inbox.functions", "failing-line.sql") or b"").decode()
    run("ROLLBACK; " + search.format(message=message.encode().hex(), script=script.encode().hex(), sqlstate=sqlstate(error)))
    [row] = run("SELECT current_setting('inbox.line', true) AS line")
    run("ROLLBACK")
    return int(row["line"] or 0)
