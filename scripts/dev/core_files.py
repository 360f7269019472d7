"""The package tests that `make test` runs without a filter. With WITHOUT_CORE=1, `make test-all` doesn't repeat them."""

NODE_CLIENTS = "pg,postgres"
PYTHON_CLIENTS = "psycopg,psycopg by a function,async psycopg,asyncpg,psycopg2,psycopg2 by a function"

# `make test` runs these only with the clients above.
PER_CLIENT = [
    "postgres/test_create_inbox_clients.py",
    "postgres/test_exactly_once_clients.py",
]
# These don't depend on CLIENT.
COMPLETE = [
    "postgres/test_kills.py",
    "batch/test_turns.py",
    "rules/test_conformance.py",
    "rules/test_time_cases.py",
    "python/test_once_results.py",
    "python/test_once_caught.py",
    "python/test_once_time.py",
    "node/once.test.js",
    "node/once-results.test.js",
    "node/once-caught.test.js",
    "node/once-time.test.js",
]
