"""Creates a separate database for tests, so that keys from earlier runs do not turn messages into duplicates."""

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
    """A context manager that creates a test database with the inbox's tables, and drops it afterwards.

    Inside the block, DATABASE_URL points to that database, so import your function there. LAMBDA_INBOX_SEND_OUTBOX is `off`, so that
    published messages stay in the database. `server` is the URL of any database on the server, and defaults to DATABASE_URL. Its role needs
    the CREATEDB privilege.

    Example::

        from lambda_inbox.testing import create_database, deliver_twice, sqs_event

        with create_database() as database:
            database.query("CREATE TABLE payment (account int, amount int)")
            from payments import handler  # the example of create_inbox

            results = deliver_twice(handler, sqs_event({"account": 7, "amount": 30}))

            assert [result.outcome for result in results] == ["processed", "duplicate"]
            assert database.query("SELECT amount FROM payment") == [{"amount": 30}]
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
    """A message in the outbox. `destination` is an ARN. `body` is the parsed JSON, or the string itself if it is not JSON."""

    destination: str
    body: Any
    attributes: dict[str, Any] = field(default_factory=dict)
    group: str | None = None


class Database:
    """A test database from `create_database`."""

    def __init__(self, url: str) -> None:
        self.url = url

    def query(self, sql: str) -> list[dict[str, Any]]:
        """Runs SQL on a separate connection. Returns the rows if `sql` is a single SELECT."""
        with connect(self.url) as run:
            return run(sql)

    def take_published(self) -> list[Published]:
        """Removes and returns the messages that were published and committed since the last call, oldest first."""
        rows = self.query(
            f'WITH taken AS (DELETE FROM "{schema_name()}".outbox RETURNING *, ctid) '
            "SELECT destination, body, attributes::text, group_id FROM taken ORDER BY published_at, ctid"
        )
        return [Published(row["destination"], _decoded(row["body"]), json.loads(row["attributes"]), row["group_id"]) for row in rows]


async def check_database(ask: Callable[[], Awaitable[object]]) -> None:
    """A function that was imported before `create_database` would write to the user's real database."""
    if f"/{PREFIX}" in os.environ.get("DATABASE_URL", "") and not str(await ask()).startswith(PREFIX):
        raise RuntimeError(
            "the function does not use the test's database: import it inside the block of create_database(), "
            "and call engine.dispose() if an earlier test has used its engine"
        )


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
