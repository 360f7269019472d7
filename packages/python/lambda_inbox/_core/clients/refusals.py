"""Says why a client cannot be used."""

from __future__ import annotations

from typing import Any

from ..ground.driver import is_a
from ..ground.errors import Unusable
from .drivers import is_connection

MYSQL = ("pymysql", "MySQLdb", "mysql", "aiomysql", "asyncmy", "mariadb")
OVER_HTTP = ("aurora_data_api", "pydataapi")


def refuse_foreign(db: Any) -> None:
    """For a client, or a function that connects."""
    packages = {str(getattr(it, "__module__", "")).partition(".")[0] for it in (getattr(db, "func", db), *type(db).__mro__)}
    if packages.intersection(MYSQL):
        raise Unusable("the inbox needs Postgres, and this client is for MySQL")
    if packages.intersection(OVER_HTTP) or is_a(db, "botocore", "RDSDataService"):
        raise Unusable(
            "this client sends each query over HTTP, so the inbox cannot hold the connection of a message's transaction: connect to "
            "Postgres with psycopg, psycopg2 or asyncpg"
        )


def refuse_unsafe(db: Any) -> None:
    if is_a(db, "sqlalchemy", "Session", "AsyncSession", "scoped_session", "async_scoped_session", "Connection", "AsyncConnection"):
        raise Unusable("each message needs a session of its own: call create_inbox with the engine, or a sessionmaker")
    if is_connection(db):
        # A copy from its parameters would lack what the user has set on it, such as a role or a search path.
        raise Unusable(
            "a single connection cannot be replaced after it has died, or after its handler was stopped: call create_inbox with a pool, "
            "or a function that connects, such as `connect` from lambda_inbox.connect, or `lambda: asyncpg.connect(url)` "
            "with sslmode=verify-full and sslrootcert in a remote server's URL"
        )
