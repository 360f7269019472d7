"""The drivers whose connections we hold, also below an ORM."""

from __future__ import annotations

from typing import Any

from ..ground.driver import is_a
from .base import GiveBack, PlainLink


def is_connection(value: Any) -> bool:
    return is_a(value, "psycopg", "BaseConnection") or is_a(value, "psycopg2", "connection") or is_a(value, "asyncpg", "Connection")


def link_of(connection: Any, give_back: GiveBack) -> PlainLink:
    if is_a(connection, "psycopg", "BaseConnection"):
        from .psycopg import PsycopgLink

        return PsycopgLink(connection, give_back)
    if is_a(connection, "psycopg2", "connection"):
        from .psycopg2 import Psycopg2Link

        return Psycopg2Link(connection, give_back)
    from .asyncpg import AsyncpgLink

    return AsyncpgLink(connection, give_back)
