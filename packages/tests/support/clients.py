"""The clients that createInbox takes, by their names in node/short-clients.js and python/short_clients.py."""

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

# `make test` runs only these where a test repeats for each client. Every such test applies to at least one of them.
# The consumers of exactlyOnce and the generator of services have a single "sqlalchemy". Powertools is middleware, not a client.
REPRESENTATIVE = {
    "node": {"pg", "postgres", "prisma", "powertools"},
    "python": {"psycopg", "asyncpg", "sqlalchemy on psycopg2", "sqlalchemy", "powertools"},
}


def left_out(language, clients):
    """Those of the clients that this run leaves out: none, or all but the representative ones if ALL_CLIENTS is off."""
    return [client for client in clients if os.environ.get("ALL_CLIENTS") == "off" and client not in REPRESENTATIVE[language]]


def included(language, clients):
    return [client for client in clients if client not in left_out(language, clients)]


def included_clients():
    """The language and name of each included client of createInbox. `make test` lists the others at its end."""
    pairs = []
    for language, clients in ("node", NODE), ("python", PYTHON):
        pairs += [(language, client) for client in included(language, clients)]
        if names := ", ".join(left_out(language, clients)):
            _report(f"the per-client tests for these {language} clients", names)
    return pairs


def representative(tests, clients, others):
    """For tests with clients of their own. If ALL_CLIENTS is off, `make test` lists the others at its end."""
    if os.environ.get("ALL_CLIENTS") != "off":
        return [*clients, *others]
    _report(f"{tests} with these clients", ", ".join(name if isinstance(name, str) else " ".join(name) for name in others))
    return list(clients)


def _report(tests, names):
    with open(os.environ.get("TESTS_LEFT_OUT", os.devnull), "a") as report:
        print(f"{tests} (ALL_TESTS=on runs them): {names}", file=report)
