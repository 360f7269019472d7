"""Functions that keep a cursor, set up each connection once, and write in after-commit hooks."""

import os
from typing import Any
from weakref import WeakSet

import django
import psycopg
from django.conf import settings
from django.db import connection as django_connection
from django.db import transaction
from lambda_inbox import InboxMessage, create_inbox
from lambda_inbox.connect import connect
from lambda_inbox.functions import migrate_handler, prune_handler
from psycopg import Connection, Cursor
from psycopg.conninfo import conninfo_to_dict
from psycopg_pool import ConnectionPool
from sqlalchemy import create_engine, event, text
from sqlalchemy.orm import Session

INSERT = "INSERT INTO booking VALUES (%s)"
URL = os.environ["DATABASE_URL"]


def fail_if_asked(message: InboxMessage[Any]) -> None:
    if message.body == "fails":
        raise RuntimeError("not now")


@create_inbox("payments", connect).handler
def plain(message: InboxMessage[Any], tx: Connection[Any]) -> None:
    tx.execute(INSERT, [message.id])


cursors: list[Cursor[Any]] = []


@create_inbox("payments", connect, strict=True).handler
def kept_cursor(message: InboxMessage[Any], tx: Connection[Any]) -> None:
    if not cursors:
        cursors.append(tx.cursor())
    cursors[0].execute(INSERT, [message.id])
    fail_if_asked(message)


def set_up_once(ready: "set[Connection[Any]] | WeakSet[Connection[Any]]") -> Any:
    def handler(message: InboxMessage[Any], tx: Connection[Any]) -> None:
        if tx not in ready:
            tx.execute("CREATE TEMP TABLE scratch (what text)")
            tx.execute(INSERT, ["setup"])
            ready.add(tx)
        tx.execute("INSERT INTO scratch VALUES (%s)", [message.id])
        tx.execute(INSERT, [message.id])

    return create_inbox("payments", connect).handler(handler)


with_set = set_up_once(set())
with_weak_set = set_up_once(WeakSet())

service_pool = ConnectionPool(URL, min_size=1, max_size=3, open=True)


@create_inbox("payments", service_pool, join=True).handler
def joined_deferred(message: InboxMessage[Any]) -> None:
    with service_pool.connection() as connection:
        connection.execute("INSERT INTO shelf VALUES (1), (1)")
        try:
            connection.commit()
        except psycopg.errors.UniqueViolation:
            connection.rollback()
            connection.execute(INSERT, ["violation"])
    fail_if_asked(message)


engine = create_engine("postgresql+psycopg://", creator=lambda: connect(), pool_size=1, max_overflow=0)


@create_inbox("payments", engine, strict=True).handler
def sqlalchemy_hook(message: InboxMessage[Any], tx: Session) -> None:
    cursor = tx.connection().connection.cursor()
    event.listen(tx, "after_commit", lambda _: cursor.execute(INSERT, ["hook"]))
    tx.execute(text("INSERT INTO booking VALUES ('handler')"))
    fail_if_asked(message)


login = conninfo_to_dict(URL)
settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": login.pop("dbname"), "OPTIONS": login}})
django.setup()


@create_inbox("payments", django_connection, strict=True).handler
def django_hook(message: InboxMessage[Any], tx: Any) -> None:
    cursor = tx.cursor()
    transaction.on_commit(lambda: cursor.execute(INSERT, ["hook"]))
    cursor.execute(INSERT, ["handler"])
    fail_if_asked(message)


migrate = migrate_handler()
prune = prune_handler(consumers=["payments"], retention="28d", source_retention="18d")
