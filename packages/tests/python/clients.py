"""For each client: how to run SQL outside of a transaction, and within one. The guide has the same lines."""

from contextlib import asynccontextmanager, contextmanager


class Psycopg:
    autocommit = True
    connection = None

    def __init__(self, url):
        self.url = url

    def connect(self):
        """A new connection if there is none, if it has died, or if a handler was stopped in the middle of a query."""
        import psycopg
        from psycopg.pq import TransactionStatus

        old = self.connection
        if old is None or old.closed or old.info.transaction_status == TransactionStatus.ACTIVE:
            self.connection = psycopg.connect(self.url, autocommit=self.autocommit)
        return self.connection

    def query(self, sql):
        return self.connect().execute(sql)

    @contextmanager
    def transaction(self):
        connection = self.connect()
        with connection.transaction():
            yield connection.execute


class CarelessPsycopg(Psycopg):
    """The same by somebody who forgets autocommit."""

    autocommit = False


class Psycopg2:
    autocommit = True
    connection = None

    def __init__(self, url):
        self.url = url

    def connect(self):
        import psycopg2

        if self.connection is None or self.connection.closed:
            self.connection = psycopg2.connect(self.url)
            self.connection.autocommit = self.autocommit
        return self.connection

    def query(self, sql):
        cursor = self.connect().cursor()
        cursor.execute(sql)
        return cursor

    @contextmanager
    def transaction(self):
        # Begins a transaction, also with autocommit.
        with self.connect() as connection, connection.cursor() as cursor:
            yield cursor


class Careless(Psycopg2):
    """The same by somebody who forgets autocommit."""

    autocommit = False


class SqlAlchemy:
    def __init__(self, url):
        import sqlalchemy

        self.engine = sqlalchemy.create_engine(url.replace("postgresql:", "postgresql+psycopg:", 1))

    def query(self, sql):
        with self.engine.execution_options(isolation_level="AUTOCOMMIT").connect() as connection:
            return connection.exec_driver_sql(sql).scalar()

    @contextmanager
    def transaction(self):
        from sqlalchemy.orm import Session

        with Session(self.engine) as session, session.begin():
            yield session.connection().exec_driver_sql


class Django:
    def __init__(self, url):
        import django
        from django.conf import settings
        from psycopg.conninfo import conninfo_to_dict

        parts = conninfo_to_dict(url)
        database = {
            "ENGINE": "django.db.backends.postgresql",
            "NAME": parts["dbname"],
            "USER": parts.get("user"),
            "PASSWORD": parts.get("password"),
            "HOST": parts["host"],
            "PORT": parts.get("port"),
        }
        settings.configure(DATABASES={"default": database})
        django.setup()

    def query(self, sql):
        from django.db import connection

        # Django does this between requests, and Lambda has none.
        connection.close_if_unusable_or_obsolete()
        with connection.cursor() as cursor:
            cursor.execute(sql)
            return cursor.fetchone()

    @contextmanager
    def transaction(self):
        from django.db import connection, transaction

        with transaction.atomic(), connection.cursor() as cursor:
            yield cursor


class Asyncpg:
    connection = None

    def __init__(self, url):
        self.url = url

    async def connect(self):
        import asyncpg

        # In the loop of the handler. Without its own cache of statements it also works behind PgBouncer.
        if self.connection is None or self.connection.is_closed():
            self.connection = await asyncpg.connect(self.url, statement_cache_size=0)
        return self.connection

    async def query(self, sql):
        return await (await self.connect()).fetchval(sql)

    @asynccontextmanager
    async def transaction(self):
        connection = await self.connect()
        async with connection.transaction():
            yield connection.fetchval


CLIENTS = {
    "psycopg": Psycopg,
    "psycopg2": Psycopg2,
    "careless": Careless,
    "careless psycopg": CarelessPsycopg,
    "sqlalchemy": SqlAlchemy,
    "django": Django,
    "asyncpg": Asyncpg,
    "powertools": Psycopg,
}
