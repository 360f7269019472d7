"""Skips the delay before `once` runs its `check`, by backdating the attempts whose invocations have ended."""

import json
import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager

import psycopg
from psycopg.sql import SQL, Identifier

from . import stack

SCHEMAS = "SELECT table_schema FROM information_schema.columns WHERE (table_name, column_name) = ('inbox_call', 'check_after_seconds')"
WAITING = SQL("SELECT attempt FROM {} WHERE result IS NULL AND started_at > now() - make_interval(secs => check_after_seconds)")
BACKDATE = SQL("UPDATE {} SET started_at = now() - make_interval(secs => check_after_seconds) WHERE result IS NULL AND attempt = ANY (%s)")

_running: set[threading.Event] = set()


@contextmanager
def track_invocation() -> Iterator[None]:
    ended = threading.Event()
    _running.add(ended)
    try:
        yield
    finally:
        _running.remove(ended)
        ended.set()


def skip_delays() -> None:
    url = json.loads(os.environ["INBOX_STACK_DATABASE"])["url"]
    try:
        with psycopg.connect(url, autocommit=True, connect_timeout=5) as database:
            for (schema,) in database.execute(SCHEMAS).fetchall():
                table = Identifier(schema, "inbox_call")
                if attempts := [attempt for (attempt,) in database.execute(WAITING.format(table))]:
                    # A row doesn't identify its invocation, so wait for every invocation that could have written it.
                    for ended in _running.copy():
                        ended.wait()
                    database.execute(BACKDATE.format(table), [attempts])
    except psycopg.Error as error:  # The test may have caused an outage, and its messages must still be retried.
        stack.log("lambda-inbox-localstack", [f"cannot skip the delay before a check: {type(error).__name__}"])
