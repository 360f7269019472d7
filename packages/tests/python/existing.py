"""What the tests of existing code share: clients that hand out connections, and one delivery with its rows and warnings."""

import io
import json
import os
from contextlib import closing, contextmanager, redirect_stdout
from types import SimpleNamespace
from unittest import mock

import psycopg2.pool
import psycopg_pool
from python.test_python import Case
from sqlalchemy import create_engine
from support import record

from lambda_inbox import create_inbox  # isort: skip
from lambda_inbox._core.postgres import warnings  # isort: skip
from lambda_inbox.testing import deliver  # isort: skip


def put(id):
    return f"INSERT INTO effect VALUES ('{id}')"


def run(connection, sql):
    if hasattr(connection, "flush"):
        connection = connection.connection().connection
    connection.cursor().execute(sql)


@contextmanager
def taken(db):
    if hasattr(db, "raw_connection"):
        with closing(db.raw_connection()) as connection:
            yield connection
    else:
        connection = db.getconn()
        try:
            yield connection
        finally:
            connection.rollback()
            db.putconn(connection)


def save(db, id):
    with taken(db) as connection:
        run(connection, put(id))
        connection.commit()


class Existing(Case):
    def engines(self, **options):
        for driver in "psycopg", "psycopg2":
            engine = create_engine(self.url(driver), **options)
            self.addCleanup(engine.dispose)
            yield engine

    def pools(self):
        new = psycopg_pool.ConnectionPool(self.database.url, min_size=2, max_size=6, open=True)
        old = psycopg2.pool.ThreadedConnectionPool(2, 6, self.database.url)
        self.addCleanup(new.close)
        self.addCleanup(old.closeall)
        return new, old

    def clients(self):
        return *self.engines(), *self.pools()

    def take_rows(self):
        return sorted(id for (id,) in self.database.connection.execute("DELETE FROM effect RETURNING id"))

    def send(self, function, *records, seconds=10):
        warnings._logged.clear()
        with redirect_stdout(io.StringIO()) as log, mock.patch.dict(os.environ, AWS_LAMBDA_FUNCTION_NAME="f"), mock.patch("sys.stderr"):
            results = deliver(function, {"Records": list(records) or [record("0")]}, timeout=seconds)
        lines = list(map(json.loads, log.getvalue().splitlines()))
        return SimpleNamespace(
            outcomes=[it.outcome for it in results],
            reason=results[0].reason or "",
            rows=self.take_rows(),
            warnings=[it["fields"] for it in lines if "place" in it.get("fields", ())],
            counted=sum(it.get("lambda_inbox.inbox.handler_warnings", 0) for it in lines),
        )

    def handle(self, db, handler, *records, seconds=10, **options):
        return self.send(create_inbox("payments", db, **options).handler(handler), *records, seconds=seconds)

    def assert_stored(self, seen, rows):
        self.assertEqual((set(seen.outcomes), seen.rows, seen.warnings), ({"processed"}, list(rows), []), seen.reason)

    def assert_failed(self, seen, why, rows=""):
        self.assertEqual((seen.outcomes, seen.rows), (["failed"], list(rows)), seen.reason)
        self.assertRegex(seen.reason, why)
