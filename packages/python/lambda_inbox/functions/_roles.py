"""Creates the database role of a consumer, and grants it what it needs."""

from __future__ import annotations

import pkgutil
import re

from .._core.connection.open import Run, first_line
from .._core.ground.errors import sqlstate
from .._core.ground.migration_script import schema_name

# Roles belong to the whole server, so a run in another database can create or change the same role at the same moment.
RACES = ("23505", "42710", "XX000")
ATTEMPTS_MAX = 3


def roles_of(names: str) -> list[str]:
    roles = list(filter(None, map(str.strip, names.split(","))))
    for role in roles:
        if not re.fullmatch(r"(?ai)(?!pg_)[a-z_][\w$]{0,62}", role):
            raise RuntimeError(
                f'LAMBDA_INBOX_CONSUMER_ROLES: "{role}" is not usable: use a letter or underscore, then letters, digits, underscores '
                "or dollar signs, at most 63 bytes, not beginning with pg_"
            )
    return roles


def grant_consumer(run: Run, role: str) -> None:
    # It is a copy of roles/consumer.sql of the crate lambda-inbox-store.
    script = (pkgutil.get_data("lambda_inbox.functions", "consumer-role.sql") or b"").decode()
    script = re.sub("lambda_inbox(_consumer)?", lambda found: role if found[1] else f'"{schema_name()}"', script)
    # A migration replaces functions on which the script grants rights, so we take its lock.
    lock = f"DO $$ BEGIN PERFORM pg_advisory_xact_lock(hashtextextended('lambda_inbox/ddl/{schema_name()}', 0)); END $$"
    for attempt in range(1, ATTEMPTS_MAX + 1):
        try:
            run(f"{lock};\n{script}")
            return
        except Exception as error:
            if attempt == ATTEMPTS_MAX or sqlstate(error) not in RACES:
                raise RuntimeError(
                    f"role {role} cannot be created or granted its privileges: {first_line(error)}; "
                    "connect as the tables' owner, who needs CREATEROLE for a role that does not exist"
                ) from error
