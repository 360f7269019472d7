"""SQL for whatever driver the user has. Values are in its text, because each driver has other placeholders."""

from __future__ import annotations

import json
import os
import re
from binascii import b2a_base64

# Tells one database from another, also from its clone. It needs no right.
WHICH_DATABASE = "concat(extract(epoch FROM pg_postmaster_start_time()), '/', current_database())"

NEEDS_ESCAPE = re.compile(r"[^A-Za-z0-9_ ./-]")

# SELECT 1 takes the snapshot first, because with `default_transaction_deferrable`, a read-only transaction would wait for a safe one.
SET_READ_ONLY = "SELECT 1; SET TRANSACTION READ ONLY"

# The weakest comes first.
ISOLATION_LEVELS = ("READ UNCOMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE")


def level_of(name: object) -> str | None:
    """An isolation level as SQL writes it."""
    level = str(name).upper().replace("_", " ")
    return level if level in ISOLATION_LEVELS else None


def from_hex(digits: str | None) -> str:
    return "CAST(NULL AS bytea)" if digits is None else f"decode('{digits}', 'hex')"


def utf8(text: str | None) -> str:
    """The UTF-8 of a text, for a database whose encoding may lack its characters."""
    return from_hex(None if text is None else text.encode(errors="replace").hex())


def jsonb(value: object) -> str:
    """A value as JSON for SQL. Base64 has no character that a client takes for a placeholder."""
    encoded = b2a_base64(json.dumps(value, separators=(",", ":")).encode(), newline=False).decode()
    return f"CAST(convert_from(decode('{encoded}', 'base64'), 'UTF8') AS jsonb)"


def _literal(text: str) -> str:
    """A text for SQL. All that a database or a driver could take for something else is an escape."""
    return "E'" + NEEDS_ESCAPE.sub(lambda found: f"\\U{ord(found[0]):08x}", text) + "'"


def _schema() -> str:
    name = os.environ.get("LAMBDA_INBOX_SCHEMA") or "lambda_inbox"
    return '"' + name.replace('"', '""') + '"'
