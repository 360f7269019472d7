"""For each client: the `db` for create_inbox, how SQL runs on a `tx`, and the client's own nested transaction.

`size` is the size of the pool. The methods of an asynchronous client return awaitables."""

import sys
from contextlib import contextmanager
from functools import partial


class Client:
    is_async = False

    def run(self, tx, sql):
        return tx.execute(sql)

    def write(self, tx, id):
        return self.run(tx, f"INSERT INTO effect VALUES ('{id}')")

    def nest(self, tx):
        return tx.transaction()

    def commit(self, tx):
        return tx.commit()


class Psycopg(Client):
    def __init__(self, url, size):
        from psycopg_pool import ConnectionPool

        self.db = ConnectionPool(url, min_size=1, max_size=size, open=True)


class PsycopgByFunction(Client):
    def __init__(self, url, size):
        import psycopg

        self.db = partial(psycopg.connect, url)


class Psycopg2(Client):
    def __init__(self, url, size):
        from psycopg2.pool import ThreadedConnectionPool

        self.db = ThreadedConnectionPool(0, size, url)
        # It keeps only so many. Given above, it would connect at once.
        self.db.minconn = size

    def run(self, tx, sql):
        tx.cursor().execute(sql)

    @contextmanager
    def nest(self, tx):
        self.run(tx, "SAVEPOINT inner_work")
        try:
            yield
        except Exception:
            self.run(tx, "ROLLBACK TO inner_work")
            raise


class Psycopg2ByFunction(Psycopg2):
    def __init__(self, url, size):
        import psycopg2

        self.db = partial(psycopg2.connect, url)


class AsyncPsycopg(Client):
    is_async = True

    def __init__(self, url, size):
        from psycopg_pool import AsyncConnectionPool

        self.db = AsyncConnectionPool(url, min_size=1, max_size=size, open=False)


class Asyncpg(Client):
    is_async = True

    def __init__(self, url, size):
        import asyncpg

        self.db = lambda: asyncpg.create_pool(url, min_size=1, max_size=size, statement_cache_size=0)

    def commit(self, tx):
        return tx.execute("COMMIT")


class SqlAlchemy(Client):
    def __init__(self, driver, url, size):
        from sqlalchemy import Column, Text, create_engine
        from sqlalchemy.ext.asyncio import create_async_engine
        from sqlalchemy.orm import declarative_base

        class Effect(declarative_base()):
            __tablename__ = "effect"
            id = Column(Text, primary_key=True)

        self.effect = Effect
        create = create_async_engine if self.is_async else create_engine
        self.db = create(url.replace("postgresql:", f"postgresql+{driver}:", 1), pool_size=size, max_overflow=0)

    def run(self, tx, sql):
        from sqlalchemy import text

        return tx.execute(text(sql))

    def write(self, tx, id):
        """The session sends the row only when it is flushed."""
        return tx.add(self.effect(id=id)) if id != "late" else super().write(tx, id)

    def nest(self, tx):
        return tx.begin_nested()


class AsyncSqlAlchemy(SqlAlchemy):
    is_async = True


class OldSqlAlchemy(SqlAlchemy):
    def __init__(self, url, size):
        sys.path.insert(0, f"{sys.prefix}/sqlalchemy-1.4")
        super().__init__("psycopg2", url, size)
        assert sys.modules["sqlalchemy"].__version__.startswith("1.4")


class SqlModel(SqlAlchemy):
    def __init__(self, url, size):
        sys.path.insert(0, f"{sys.prefix}/sqlmodel")
        from sqlmodel import text

        super().__init__("psycopg", url, size)
        self.text = text

    def run(self, tx, sql):
        return tx.exec(self.text(sql))


class Django(Client):
    def __init__(self, url, size):
        import django
        from django.conf import settings
        from django.db import connection
        from psycopg.conninfo import conninfo_to_dict

        parts = conninfo_to_dict(url)
        database = {name.upper(): parts.get(name) for name in ("user", "password", "host", "port")}
        if not settings.configured:
            settings.configure(DATABASES={"default": database | {"ENGINE": "django.db.backends.postgresql", "NAME": parts["dbname"]}})
            django.setup()
        self.db = connection

    def run(self, tx, sql):
        """Django's models use this connection, whatever `tx` is."""
        with self.db.cursor() as cursor:
            cursor.execute(sql)

    def nest(self, tx):
        from django.db import transaction

        return transaction.atomic()

    def commit(self, tx):
        return self.db.commit()


class Own(Client):
    """A user's own adapter, without `discard`."""

    def __init__(self, url, size):
        self.url, self.db = url, self

    def transaction(self):
        import psycopg

        return psycopg.connect(self.url)

    def query(self, sql, tx):
        return tx.execute(sql).fetchone()


class Unsafe(Client):
    """What cannot be a `db`."""

    def __init__(self, what, url, size):
        import psycopg
        from sqlalchemy.orm import Session

        self.db = {"connection": lambda: psycopg.connect(url), "session": Session, "url": lambda: url}[what]()


CLIENTS = {
    "psycopg": Psycopg,
    "psycopg by a function": PsycopgByFunction,
    "async psycopg": AsyncPsycopg,
    "asyncpg": Asyncpg,
    "sqlalchemy on psycopg": partial(SqlAlchemy, "psycopg"),
    "sqlalchemy on psycopg2": partial(SqlAlchemy, "psycopg2"),
    "async sqlalchemy on asyncpg": partial(AsyncSqlAlchemy, "asyncpg"),
    "async sqlalchemy on psycopg": partial(AsyncSqlAlchemy, "psycopg"),
    "psycopg2": Psycopg2,
    "psycopg2 by a function": Psycopg2ByFunction,
    "sqlalchemy 1.4": OldSqlAlchemy,
    "sqlmodel": SqlModel,
    "django": Django,
    "own": Own,
    "one connection": partial(Unsafe, "connection"),
    "an open transaction": partial(Unsafe, "session"),
    "a url": partial(Unsafe, "url"),
}
