"""Imports what a synchronous inbox needs for its messages when the function starts, so that no import runs under a message's timer."""

from __future__ import annotations

import sys
from importlib import import_module

from ..clients.base import Client
from ..ground.driver import is_a


def preload(client: Client, joins: bool) -> None:
    names = ["socket", "..outbox.publish", "..source.schema_error"]
    names += [f"..clients.{driver}" for driver in ("psycopg", "psycopg2") if driver in sys.modules]
    if is_a(client.shared, "sqlalchemy", "Engine"):
        names += ["..clients.watch.engine", "..clients.join.session"] if joins else ["..clients.watch.engine"]
    elif isinstance(client.shared, str):
        names += ["..clients.watch.django", "..clients.join.django"] if joins else ["..clients.watch.django"]
    for name in names:
        import_module(name, __package__)
