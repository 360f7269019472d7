"""The clients that createInbox takes, by their names in node/inbox-clients.js and python/inbox_clients.py."""

import os

NODE = [
    "pg",
    "postgres",
    "drizzle on pg",
    "drizzle on postgres",
    "prisma",
    "kysely",
    "kysely with pool",
    "knex",
    "typeorm",
    "sequelize",
    "pg-promise",
    "own",
]
PYTHON = [
    "psycopg",
    "psycopg by a function",
    "async psycopg",
    "asyncpg",
    "psycopg2",
    "psycopg2 by a function",
    "sqlalchemy on psycopg",
    "sqlalchemy on psycopg2",
    "async sqlalchemy on asyncpg",
    "async sqlalchemy on psycopg",
    "sqlalchemy 1.4",
    "sqlmodel",
    "django",
    "own",
]

EVERY_CLIENT = [*(("node", client) for client in NODE), *(("python", client) for client in PYTHON)]

# A driver and an ORM for each language, and Python's asynchronous form.
MAIN_CLIENTS = {"pg", "knex", "psycopg", "asyncpg", "sqlalchemy", "sqlalchemy on psycopg"}


def is_repeated_with(client):
    """For a test that repeats the same steps with each client. With FEW_CLIENTS=1, it only uses the main ones."""
    return not os.environ.get("FEW_CLIENTS") or client in MAIN_CLIENTS


REPEATED_CLIENTS = [(language, client) for language, client in EVERY_CLIENT if is_repeated_with(client)]
