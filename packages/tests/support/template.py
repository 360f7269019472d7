"""A template database with the inbox's tables, so that the migrations run once per server instead of once per test."""

import hashlib
import uuid
from contextlib import suppress

import psycopg
from psycopg import errors


def copy_template(server_url, name, scripts):
    """Creates the database `name` with what the SQL scripts create. All copies have the same salt for the outbox's ids."""
    with psycopg.connect(server_url, autocommit=True) as server:
        # Only its owner may copy a database.
        digest = hashlib.sha256("".join([server.info.user, *scripts]).encode()).hexdigest()
        template = f"packages_template_{digest[:16]}"
        if not server.execute("SELECT 1 FROM pg_database WHERE datname = %s", [template]).fetchone():
            create_template(server, server_url, template, scripts)
        # The default strategy writes every page to the WAL. PostgreSQL 14 has no such option, and always copies files.
        strategy = "STRATEGY FILE_COPY" if server.info.server_version >= 150000 else ""
        server.execute(f"CREATE DATABASE {name} TEMPLATE {template} {strategy}")


def create_template(server, server_url, template, scripts):
    """Runs the scripts in a draft and then renames the draft, so that no test can copy an incomplete template."""
    draft = f"packages_{uuid.uuid4().hex}"
    server.execute(f"CREATE DATABASE {draft}")
    try:
        with psycopg.connect(server_url, dbname=draft, autocommit=True) as setup:
            for script in scripts:
                setup.execute(script)
        # Postgres refuses to copy a database while a session is connected to it.
        server.execute(f"ALTER DATABASE {draft} ALLOW_CONNECTIONS false")
        # Another test may have created the same template in the meantime.
        with suppress(errors.DuplicateDatabase, errors.UniqueViolation):
            server.execute(f"ALTER DATABASE {draft} RENAME TO {template}")
    finally:
        server.execute(f"DROP DATABASE IF EXISTS {draft}")
