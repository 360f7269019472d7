"""Turns the variables that name a database into a URL, which each driver takes. Rust and Node read them by the same rules."""

from __future__ import annotations

import os
import re
from urllib.parse import quote, unquote, urlencode

from ..ground.aws import client_of, text_of
from ..settings import _variable, _whole
from .secret import read_secret
from .tls import tls_parameters
from .url import read_url

CONNECT_SECONDS = 10

# The variables that name a database without DATABASE_URL, and all that we read. Each begins with LAMBDA_INBOX_.
PARTS = ("DB_HOST", "DB_PORT", "DB_NAME", "DB_USER", "DB_SECRET_ARN", "DB_AUTH", "DB_REGION")
VARIABLES = (*PARTS, "DB_TLS", "DB_CA", "DB_POOLED")

# libpq gives no SQLSTATE for a connection that failed, so only its text tells the fix. The first match counts.
FIXES = {
    "certificate verify failed|root certificate file": "set LAMBDA_INBOX_DB_CA to the path of the server's CA certificate; if the "
    "certificate has expired, like the one that Citus generates, renew it, or set sslmode to require to skip verification",
    "invalid URI query parameter|unrecognized configuration parameter": "remove it from the URL (if it is channel_binding, use "
    "sslmode=verify-full instead)",
    "does not match host name": "use the host name in the server's certificate, not an alias or an IP address",
    "does not support SSL|rejected SSL upgrade": "enable TLS on the server, or set LAMBDA_INBOX_DB_TLS or sslmode to disable, "
    "if you trust the network",
    "(?i)timeout|connection refused|connect call failed|host name|resolve host|not known|unreachable|no route": "check the host name "
    "and port, and that the function's subnets and security group reach the database",
}


def why_not_connected(error: Exception, url: str) -> str:
    """The driver's reason without the password, and the fix."""
    reason = text_of(error).replace(url, "...")
    fix = next((f"; {fix}" for signs, fix in FIXES.items() if re.search(signs, reason)), "")
    return f"no connection to the database: {reason}{fix}"


def database_url(stage: str | None = None) -> str:
    """It blocks while it reads a secret."""
    part = next(filter(_variable, PARTS), None)
    if os.environ.get("DATABASE_URL", "").strip():
        if part:
            raise RuntimeError(f"DATABASE_URL and LAMBDA_INBOX_{part} are both set; unset one of them")
        return with_tls(read_url(os.environ["DATABASE_URL"]))
    if not part:
        raise RuntimeError(
            "DATABASE_URL is not set; it looks like postgres://user:password@host:5432/database. Alternatively, set LAMBDA_INBOX_DB_HOST "
            "and LAMBDA_INBOX_DB_NAME, with either LAMBDA_INBOX_DB_SECRET_ARN or LAMBDA_INBOX_DB_AUTH=iam and LAMBDA_INBOX_DB_USER"
        )
    auth, arn = _variable("DB_AUTH"), _variable("DB_SECRET_ARN")
    if auth not in ("", "iam"):
        raise RuntimeError(f'LAMBDA_INBOX_DB_AUTH is "{auth}", expected iam or an empty value')
    if auth and arn:
        raise RuntimeError("LAMBDA_INBOX_DB_AUTH and LAMBDA_INBOX_DB_SECRET_ARN are both set; unset one of them")
    if not auth and not arn:
        raise RuntimeError(
            "a database is named, but not how to log in; set LAMBDA_INBOX_DB_SECRET_ARN, or LAMBDA_INBOX_DB_AUTH=iam, or DATABASE_URL instead"
        )
    return _url_by_secret(arn, stage) if arn else _url_by_token()


def _url_by_secret(arn: str, stage: str | None) -> str:
    secret = read_secret(arn, stage)

    def needed(name: str, *fields: str) -> str:
        if value := _variable(name) or next(filter(None, map(secret.get, fields)), ""):
            return value
        raise RuntimeError(f"a setting is missing: neither LAMBDA_INBOX_{name} nor the secret {arn} contains it; set the variable")

    host, name, user = needed("DB_HOST", "host"), needed("DB_NAME", "dbname", "dbName", "database"), needed("DB_USER", "username")
    # A secret that alternates users names USER and USER_clone in turn.
    if secret.get("username", user).removesuffix("_clone") != user.removesuffix("_clone"):
        raise RuntimeError(
            f'LAMBDA_INBOX_DB_USER is "{user}", but the secret {arn} is for "{secret["username"]}"; unset the variable, or use the '
            "matching secret"
        )
    return with_tls(_joined(secret.get("username", user), secret.get("password", ""), host, _port(secret.get("port")), name))


def _url_by_token() -> str:
    """A token is valid for 15 minutes, so each connection gets its own."""

    def needed(name: str, default: str = "") -> str:
        if value := _variable(name) or default:
            return value
        raise RuntimeError(
            f"LAMBDA_INBOX_{name} is not set; a token is made for one user, host and region, so set those and the database name"
        )

    host, port, user = needed("DB_HOST"), _port(None), needed("DB_USER")
    region, name = needed("DB_REGION", os.environ.get("AWS_REGION", "")), needed("DB_NAME")
    client = client_of("rds", region)
    try:
        token = client.generate_db_auth_token(DBHostname=host, Port=port, DBUsername=user)
    except Exception as error:  # noqa: BLE001 - botocore has many errors
        raise RuntimeError(f"the IAM token could not be signed; check the function's role: {text_of(error)}") from None
    return with_tls(_joined(user, token, host, port, name), has_token=True)


def _port(of_secret: str | None) -> int:
    return _whole("LAMBDA_INBOX_DB_PORT", _variable("DB_PORT") or int(of_secret or 5432), 1, 65_535)


def _joined(user: str, password: str, host: str, port: int, name: str) -> str:
    host = f"[{host}]" if ":" in host else quote(host, "")
    return f"postgresql://{quote(user, '')}:{quote(password, '')}@{host}:{port}/{quote(name, '')}"


def with_tls(url: str, has_token: bool = False) -> str:
    address, _, query = url.partition("?")
    parameters = {unquote(name): unquote(value) for name, _, value in (pair.partition("=") for pair in query.split("&") if pair)}
    # A URL may have several hosts. Its parameters win over them, and libpq's variables are the default.
    servers = address.split("/")[2].rpartition("@")[2].split(",")
    in_address = ",".join(unquote(re.sub(r":[0-9]*$", "", it)).strip("[]") for it in servers)
    hosts = (parameters.get("host") or in_address or os.environ.get("PGHOST", "")).split(",")
    hosts += (parameters.get("hostaddr") or os.environ.get("PGHOSTADDR", "")).split(",")
    parameters |= tls_parameters(hosts, parameters, has_token)
    return f"{address}?{urlencode(parameters, quote_via=quote)}".rstrip("?")
