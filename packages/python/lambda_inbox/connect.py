"""Opens psycopg 3 connections with one of these logins, which you configure through environment variables:

- A URL: DATABASE_URL.
- A Secrets Manager secret: LAMBDA_INBOX_DB_SECRET_ARN, plus LAMBDA_INBOX_DB_HOST and LAMBDA_INBOX_DB_NAME if the secret lacks them.
- IAM authentication: LAMBDA_INBOX_DB_AUTH=iam, LAMBDA_INBOX_DB_HOST, LAMBDA_INBOX_DB_NAME and LAMBDA_INBOX_DB_USER.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from typing import Any

import psycopg
from psycopg.conninfo import conninfo_to_dict

from ._core.clients.watch.pools import watch_opened
from ._core.connection.rotation import database_urls, log_in, may_be_rotating
from ._core.connection.variables import CONNECT_SECONDS, VARIABLES, database_url, why_not_connected
from ._core.ground.aws import preload_service
from ._core.settings import _variable, mark_as_read

__all__ = ["connect", "connect_async", "connection_parameters"]

# A deployment may set LAMBDA_INBOX_CONNECTIONS. These functions make no pool, so the inbox's `concurrency` limits the connections.
mark_as_read([*VARIABLES, "CONNECTIONS"])

# Loading boto3 is slow. We do it while the function starts, so that it does not use up the first message's time.
if _variable("DB_SECRET_ARN") or _variable("DB_AUTH"):
    with suppress(ImportError):
        import boto3  # noqa: F401
    # Only Lambda sets this variable. If the preparation fails, the first login reports the error.
    if os.environ.get("AWS_LAMBDA_INITIALIZATION_TYPE"):
        with suppress(Exception):
            preload_service("secretsmanager" if _variable("DB_SECRET_ARN") else "rds")

# boto3 blocks, and cannot make clients in two threads at once. Handlers that hang may hold all threads of the loop's own executor.
_login_thread = ThreadPoolExecutor(1)


def connect(**options: Any) -> psycopg.Connection[Any]:
    """Opens a psycopg 3 connection, using DATABASE_URL, LAMBDA_INBOX_DB_SECRET_ARN or LAMBDA_INBOX_DB_AUTH=iam.

    Each call reads the secret or signs a new token, so a warm function survives a password rotation. Connections to a remote server use TLS
    and verify its certificate, unless `sslmode` or LAMBDA_INBOX_DB_TLS specifies a weaker mode. Prepared statements are disabled, so the
    connection is safe behind a pooler. `options` are passed to `psycopg.connect`. Every failure raises `psycopg.OperationalError`.

    A handler's write on such a connection is outside of `tx`, so it fails the message unless it runs in `inbox.outside`.

    Import this module outside the handler, so that the AWS SDK is loaded while the function starts. That reads no credentials, so a
    SnapStart snapshot contains none. It does create boto3's default session, so configure boto3 first.

    Unlike the other languages, it honors a URL's `connect_timeout`, and a weaker `sslmode` takes precedence over `sslrootcert=system`.
    psycopg enforces `channel_binding=require`, which Neon's URLs contain. asyncpg rejects it, so use `sslmode=verify-full` there.

    On Lambda Managed Instances, each invocation has its own connections. A worker that exits is not replaced, so avoid the forms that exit
    after an outage or a stuck handler: `exactly_once`, the Redis inbox, `once` without timeouts, and custom adapters.

    Pass the function itself to the inbox or to SQLAlchemy, so that they can reconnect::

        from lambda_inbox.connect import connect

        inbox = create_inbox("payments", connect)
        engine = create_engine("postgresql+psycopg://", creator=connect)
    """
    with _as_outage():
        return watch_opened(log_in(lambda url: psycopg.connect(url, **_defaults(url) | options)))


async def connect_async(**options: Any) -> psycopg.AsyncConnection[Any]:
    """Like `connect`, for an `async def` handler: `create_inbox("payments", connect_async)`."""
    urls = database_urls()
    with _as_outage():
        while url := await asyncio.get_running_loop().run_in_executor(_login_thread, lambda: next(urls, "")):
            try:
                return watch_opened(await psycopg.AsyncConnection.connect(url, **_defaults(url) | options))
            except Exception as error:  # noqa: BLE001 - any error may quote the URL
                reason = why_not_connected(error, url)
            if not may_be_rotating(reason):
                break
    raise psycopg.OperationalError(reason)


def connection_parameters() -> dict[str, Any]:
    """Returns the keyword arguments for `psycopg.connect`, for a framework that opens its own connections, such as Django.

    Call it for each new connection, because it reads the secret or signs a new token. The result contains the password, so do not log it.
    """
    with _as_outage():
        url = database_url()
    try:
        return conninfo_to_dict(url) | _defaults(url)
    except psycopg.Error as error:
        reason = why_not_connected(error, url)
    raise psycopg.OperationalError(reason)


@contextmanager
def _as_outage() -> Iterator[None]:
    try:
        yield
    except (RuntimeError, ValueError) as error:
        # By this type the inbox knows that no message is to blame.
        raise psycopg.OperationalError(str(error)) from None


def _defaults(url: str) -> dict[str, Any]:
    # Behind a pooler, the name of a prepared statement can lead to another client's statement.
    return {"prepare_threshold": None, **({} if "connect_timeout=" in url else {"connect_timeout": CONNECT_SECONDS})}
