"""The clients that createInbox takes, by their names in node/short-clients.js and python/short_clients.py."""

import os

NODE = ["pg", "postgres", "drizzle on pg", "drizzle on postgres", "prisma", "kysely", "knex", "typeorm", "sequelize", "pg-promise", "own"]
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
EACH_CLIENT = (*(("node", client) for client in NODE), *(("python", client) for client in PYTHON))

# Every test that runs with each client applies to at least one of these. The tests of exactlyOnce have only one "sqlalchemy".
REPRESENTATIVE = {
    "node": {"pg", "postgres", "prisma"},
    "python": {"psycopg", "asyncpg", "sqlalchemy on psycopg2", "sqlalchemy"},
}


def is_included(language, client):
    """Whether a test that runs with each client includes this one. `make test` includes only the representative clients."""
    return client in REPRESENTATIVE[language] or os.environ.get("ALL_CLIENTS", "on") == "on"


def included_clients():
    """The included clients of createInbox. `make test` lists the others at its end."""
    with open(os.environ.get("TESTS_LEFT_OUT", os.devnull), "a") as report:
        for language, clients in ("node", NODE), ("python", PYTHON):
            if left_out := [client for client in clients if not is_included(language, client)]:
                print(f"{language} clients, which ALL_TESTS=on includes: {', '.join(left_out)}", file=report)
    return [client for client in EACH_CLIENT if is_included(*client)]
