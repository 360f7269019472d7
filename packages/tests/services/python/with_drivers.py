"""psycopg and psycopg2 as a service uses them: with the module's pool, or with one connection that it is given."""

from contextlib import closing, contextmanager, nullcontext
from functools import partial

import psycopg
import psycopg2.pool
import psycopg_pool


class Driver:
    def __init__(self, url, has_pool):
        self.db = self.pool(url) if has_pool else partial(self.module.connect, url)
        self.has_pool, self.sessions = has_pool, {}

    @contextmanager
    def serving(self, connection):
        with nullcontext(connection) if connection or self.has_pool else closing(self.db()) as self.given:
            try:
                yield
            finally:
                while self.sessions:
                    self.db.putconn(self.sessions.popitem()[1])

    def session(self, name):
        if self.has_pool and name not in self.sessions:
            self.sessions[name] = self.db.getconn()
        return self.sessions.get(name, self.given)

    def close(self, name):
        if self.has_pool:
            self.db.putconn(self.sessions.pop(name))
        else:
            self.given.rollback()

    def lone(self, number):
        return self.transaction(number)

    def sql(self, on, text):
        with on.cursor() as cursor:
            cursor.execute(text)
            return cursor.description and cursor.fetchone()[0]

    def model(self, on, table):
        return None

    def flush(self, on):
        pass


class Psycopg(Driver):
    module = psycopg

    def pool(self, url):
        return psycopg_pool.ConnectionPool(url, min_size=1, max_size=8, open=True)

    def transaction(self, number):
        return self.db.connection() if self.has_pool else self.nested(self.given, number)

    @contextmanager
    def nested(self, on, number):
        with on.transaction():
            yield on


class Psycopg2(Driver):
    module = psycopg2

    def pool(self, url):
        return psycopg2.pool.ThreadedConnectionPool(3, 20, url)

    @contextmanager
    def transaction(self, number):
        connection = self.db.getconn() if self.has_pool else self.given
        try:
            with connection:
                yield connection
        finally:
            if self.has_pool:
                self.db.putconn(connection)
            else:
                connection.rollback()

    @contextmanager
    def nested(self, on, number):
        self.sql(on, f"SAVEPOINT own_{number}")
        try:
            yield on
        except Exception:
            self.sql(on, f"ROLLBACK TO own_{number}")
            raise
        self.sql(on, f"RELEASE own_{number}")
