"""Creates or upgrades the inbox's tables. LAMBDA_INBOX_SCHEMA sets the schema, which defaults to `lambda_inbox`."""

from __future__ import annotations

import time
from typing import NamedTuple

from ._core.connection.open import Run, connect, first_line
from ._core.ground.errors import sqlstate
from ._core.ground.migration_script import migration_script, migration_statement, schema_name

__all__ = ["Versions", "migrate", "migration_script", "migration_statement"]

# The pauses before each retry, if another transaction was in the way. Consumers go on meanwhile.
PAUSES = [0.2, 0.4, 0.8, 1.6]

FIXES = {
    "42501": "; the role must own the inbox's tables and have CREATE on the schema, or CREATE on the database if the schema "
    "does not exist yet",
    "55P03": "; another transaction has held a lock for too long: let it finish, or terminate its session, then run this again",
}


class Versions(NamedTuple):
    """The version of the tables before and after `migrate`."""

    before: int
    after: int


def migrate(url: str | None = None) -> Versions:
    """Creates or upgrades the inbox's tables. It is safe to run at any time, even from several processes at once.

    It opens and closes its own connection, using your installed psycopg, psycopg2 or asyncpg. `url` defaults to DATABASE_URL, and its role
    must own the tables.
    """
    with connect(url) as run:
        return _run_migrations(run)


def _run_migrations(run: Run) -> Versions:
    upgrade, versions, commit = migration_script().rstrip().rsplit("\n", 2)
    pauses = list(PAUSES)
    while True:
        try:
            run(upgrade)
            [row] = run(versions)
            run(commit)
            return Versions(*row.values())
        except Exception as error:
            if sqlstate(error) not in ("55P03", "40P01") or not pauses:
                fix = FIXES.get(sqlstate(error), "")
                raise RuntimeError(f"schema {schema_name()} could not be migrated: {first_line(error)}{fix}") from error
            run("ROLLBACK")
            time.sleep(pauses.pop(0))
