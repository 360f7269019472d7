"""What a case is drawn from, and which faults the guides call the user's own."""

SOURCES = ["sqs", "fifo", "kinesis", "dynamodb", "kafka", "rabbitmq", "activemq"]
# The store of each form.
FORMS = {"own": "postgres", "createInbox": "postgres", "bulk": "postgres", "redis": "redis", "dynamodb": "dynamodb"}
# These are drawn if no form is chosen. One more would give each seed another case.
USUAL_FORMS = ("own", "createInbox", "redis")

_ORMS = ["drizzle on pg", "prisma", "knex", "typeorm", "sequelize"]
_SDK = ["typed values", "plain values", "typed values without retries", "plain values without retries"]
CLIENTS = {
    ("node", "own"): ["pg", "pg", "postgres", "one client", "postgres3", *_ORMS],
    ("node", "createInbox"): ["pg", "pg", "postgres", "drizzle on postgres", "kysely", "kysely with pool", "pg-promise", *_ORMS],
    ("node", "redis"): ["redis", "redis", "ioredis", "iovalkey", "redis cluster", "ioredis cluster"],
    ("node", "dynamodb"): _SDK,
    ("python", "own"): ["psycopg", "psycopg", "psycopg2", "sqlalchemy", "django", "asyncpg"],
    ("python", "createInbox"): [
        *["psycopg", "psycopg by a function", "sqlalchemy on psycopg", "sqlalchemy on psycopg2", "django", "own"],
        *["psycopg2", "sqlalchemy 1.4", "sqlmodel"],
        *["asyncpg", "async psycopg", "async sqlalchemy on asyncpg", "async sqlalchemy on psycopg"],
    ],
    ("python", "redis"): ["redis", "redis", "valkey", "redis.asyncio", "redis.asyncio", "redis cluster"],
    ("python", "dynamodb"): [*_SDK, "typed values in async handlers", "plain values in async handlers without retries"],
}
CLIENTS |= {(language, "bulk"): CLIENTS[language, "createInbox"] for language in ("node", "python")}
CREATE_INBOX_FORMS = ("createInbox", "bulk")

# These take longer than any turn.
HANGING = ["hangs", "hangs in a query", "is late", "catches the stop", "blocks", "blocks for a while"]
# These end after the fault's `seconds`, or twice as many.
TIMED = ["is late", "catches the stop", "blocks for a while", "leaves a timer"]
# No package can answer after these.
DEADLY = ["exits", "blocks"]
ENDING = ["commits", "rolls back"]
LEAVING = ["leaves a query", "leaves a failing query", "leaves a publish", "leaves a timer", "leaves a task"]
ACTS = ["throws", "exits", *HANGING, *ENDING, *LEAVING, "swallows an error", "kills its session"]
# On DynamoDB, none of the handler's writes may commit after these.
SPOILING = [
    *["returns nothing", "returns no list", "returns too many writes", "returns an invalid write"],
    *["writes an item twice", "fails its condition", "names a missing table"],
]
# How a bad release fails, and how many records it may park if it breaks all. A refusal is a permanent error.
DEFECTS = {"throws": 5, "refuses": 5, "lacks a column": 0}

_WITHOUT_SQL = ["throws", "exits", "hangs", "is late", "catches the stop", "blocks", "blocks for a while"]

# The guide says that with these, a write commits if it follows the handler's own ROLLBACK.
_UNGUARDED = {"node": ["kysely"], "python": ["own"]}


def acts_for(form):
    own = [act for act in ACTS if act != "leaves a publish"]
    return {"redis": _WITHOUT_SQL, "dynamodb": _WITHOUT_SQL + SPOILING, "createInbox": ACTS, "bulk": [*ACTS, "is named"], "own": own}[form]


def can_run_at_once(language, form, client):
    if (language, form) == ("python", "dynamodb"):
        # The package refuses a resource, which is not thread safe.
        return client == "typed values in async handlers"
    return client != "one client" if language == "node" else form in CREATE_INBOX_FORMS and "async" in client


def is_users_fault(case, fault):
    """Whether the guides warn that this may repeat the message's own effect. Only in a bulk handler does it excuse harm to another message."""
    if not fault:
        return False
    if case.form == "own":
        return fault.act in ENDING + LEAVING or (fault.act, case.client) == ("kills its session", "postgres3")
    if fault.act in LEAVING:
        # A thread has its own connection in Django, and an adapter has no fence.
        return case.language == "python" and case.client in ("django", "own")
    return fault.act in ENDING and case.client in _UNGUARDED[case.language]
