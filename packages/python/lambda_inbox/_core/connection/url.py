"""Reads a database's URL as people paste it. tests/conformance/urls holds the three languages to the same rules."""

from __future__ import annotations

import re
from collections.abc import Collection
from functools import cache

from ..ground.log import json_log

EXAMPLE = "postgres://user:password@host:5432/database"

# Prisma, SQLAlchemy and Supabase read these themselves. Our drivers refuse them.
OF_OTHER_TOOLS = (
    "schema pgbouncer connection_limit pool_timeout socket_timeout statement_cache_size max_connection_lifetime "
    "max_idle_connection_lifetime prepared_statement_cache_size supa"
)


def read_url(text: str, name: str = "DATABASE_URL") -> str:
    """The URL as drivers take it. No error quotes the text, because it holds the password."""
    if not (found := re.fullmatch(r"(?is)(postgres(?:ql)?)(?:\+\w+)?://(.*)", unquoted(text))):
        raise RuntimeError(f"{name} does not begin with postgres://; expected only a URL like {EXAMPLE}")
    scheme, rest = found.groups()
    # With a bare @, / or % in the password, drivers quote a part of it in their errors.
    if not re.fullmatch(r"([^@/?#\s]*@)?[^@]*", rest) or re.search(r"%(?![0-9a-fA-F]{2})", rest):
        raise RuntimeError(f"{name} is not a URL like {EXAMPLE}; write # / ? @ and % of the password as %23 %2F %3F %40 and %25")
    for server in re.split(r"[/?]", rest.rpartition("@")[2])[0].split(","):
        if not (found := re.fullmatch(r"(?:\[.*\]|[^:]*)(?::([0-9]*))?", server)) or int(found[1] or 0) > 65_535:
            raise RuntimeError(f"{name} has no valid host and port; use the format {EXAMPLE}")
    address = rest.partition("?")[0]
    query = rest.removeprefix(address)
    if re.search(r"[?&]schema=(?!(public)?(&|$))", query):
        _warn_of_schema()
    # Drivers quote a wrong mode. After a wrong separator it includes the next parameter, which may be the password.
    if re.search(r"[?&]sslmode=[^&]*=", query):
        raise RuntimeError(f"{name} has an invalid sslmode; separate parameters with &")
    # no-verify is node-postgres's word for require.
    query = re.sub(r"(?<=[?&]sslmode=)[^&]*", lambda mode: mode[0].lower().replace("no-verify", "require"), query)
    return without(f"{scheme.lower()}://{address}{query}", OF_OTHER_TOOLS.split())


def unquoted(text: str) -> str:
    """`docker run --env-file` keeps the quotes of a .env file. U+FEFF is the byte order mark."""
    return re.sub(r"""(?s)^(["'])\s*(.*?)\s*\1$""", r"\2", text.strip().strip("\ufeff").strip())


def without(url: str, names: Collection[str]) -> str:
    """The other parameters keep their spelling, because drivers differ in how they decode it."""
    address, _, query = url.partition("?")
    kept = [pair for pair in query.split("&") if pair and pair.partition("=")[0] not in names]
    return f"{address}?{'&'.join(kept)}" if kept else address


@cache
def _warn_of_schema() -> None:
    json_log("warn", "the URL's schema parameter does not set search_path; to set the inbox's schema, use LAMBDA_INBOX_SCHEMA")
