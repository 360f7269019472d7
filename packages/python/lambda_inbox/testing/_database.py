"""A database of its own for a test, so that no key of an earlier run makes a message a duplicate."""

from __future__ import annotations

import json
import os
import re
import secrets
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

from .._core.connection.open import connect
from .._core.connection.url import unquoted
from .._core.ground.migration_script import schema_name
from ..migrate import migrate

PREFIX = "lambda_inbox_test_"


@contextmanager
def create_database(server: str | None = None) -> Iterator[Database]:
    """For a `with` block: creates a database with the inbox's tables, and points DATABASE_URL to it. Import your function inside.

    It also sets LAMBDA_INBOX_SEND_OUTBOX to `off`, so that published messages stay in the database. At the end it deletes the
    database, and restores the variables.

    `server` is the URL of any database on the server; the default is DATABASE_URL. The role needs CREATEDB.
    """
    server = server or os.environ.get("DATABASE_URL")
    if not server:
        raise RuntimeError("tests need a Postgres: set DATABASE_URL, for example with `export DATABASE_URL=$(python -m lambda_inbox sandbox)`")
    name = f"{PREFIX}{secrets.token_hex(8)}"
    # The scheme and the parameters stay, because the user's own client may read them.
    url = re.sub(r"^([\w+]+://[^/?]*)[^?]*", rf"\1/{name}", unquoted(server))
    with connect(server) as run:
        run(f"CREATE DATABASE {name}")
    try:
        migrate(url)
        with _variables(DATABASE_URL=url, LAMBDA_INBOX_SEND_OUTBOX="off"):
            yield Database(url)
    finally:
        with connect(server) as run:
            run(f"DROP DATABASE IF EXISTS {name} WITH (FORCE)")


@dataclass(frozen=True)
class Published:
    """A message in the outbox. `destination` is an ARN. `body` is decoded if it is JSON, and otherwise the text."""

    destination: str
    body: Any
    attributes: dict[str, Any] = field(default_factory=dict)
    group: str | None = None


class Database:
    """What `create_database` has made."""

    def __init__(self, url: str) -> None:
        self.url = url

    def query(self, sql: str) -> list[dict[str, Any]]:
        """Runs SQL on a connection of its own. Returns the rows, if the text is one SELECT."""
        with connect(self.url) as run:
            return run(sql)

    def take_published(self) -> list[Published]:
        """Returns the messages that were published and committed since the last call, oldest first. Removes them from the outbox."""
        rows = self.query(
            f'WITH taken AS (DELETE FROM "{schema_name()}".outbox RETURNING *, ctid) '
            "SELECT destination, body, attributes::text, group_id FROM taken ORDER BY published_at, ctid"
        )
        return [Published(row["destination"], _decoded(row["body"]), json.loads(row["attributes"]), row["group_id"]) for row in rows]


async def check_database(ask: Callable[[], Awaitable[object]]) -> None:
    """A function that was imported before `create_database` would write to the user's real database."""
    if f"/{PREFIX}" in os.environ.get("DATABASE_URL", "") and not str(await ask()).startswith(PREFIX):
        raise RuntimeError("the function does not use the test's database: import it inside the block of create_database()")


@contextmanager
def _variables(**variables: str) -> Iterator[None]:
    before = {name: os.environ[name] for name in variables if name in os.environ}
    os.environ.update(variables)
    try:
        yield
    finally:
        for name in variables:
            os.environ.pop(name, None)
        os.environ.update(before)


def _decoded(text: str) -> Any:
    try:
        return json.loads(text)
    except ValueError:
        return text
