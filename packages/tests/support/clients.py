"""The clients that createInbox takes, by their names in node/inbox-clients.js and python/inbox_clients.py."""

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
