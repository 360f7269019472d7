"""A program is data: a list of steps for each message of a batch.

A step says what to `do`, and `on` what: "db" is the module's client, and any other name is a transaction or a session.
Each value that is read and each error that is caught changes what later inserts write, so the rows show them."""

from dataclasses import dataclass

TABLES = ("stock", "wallet", "ledger")
ROWS = (1, 2, 3)
# Only transactions that roll back change this row, so a read beside them has one right answer.
UNCHANGED_ROW = 4
# Nothing reads this row, so it does not matter when a write arrives.
UNREAD_ROW = 5

# What a program can use besides statements and transactions. With the first three, one message's work can overlap the next message.
BACKGROUND_FEATURES = ("limiter", "listener", "cache")
FEATURES = (*BACKGROUND_FEATURES, "error", "deferred")

# With the last two, the code takes its connection as an argument, and commits on it.
ONE_CONNECTION = ("django", "psycopg-connection", "psycopg2-connection")
CLIENTS = {
    "node": ("pg", "drizzle", "knex", "typeorm", "sequelize", "pg-promise", "prisma", "kysely"),
    "python": ("sqlalchemy", "sessionmaker", "scoped-session", "sqlalchemy-1.4", "sqlmodel", "psycopg", "psycopg2", *ONE_CONNECTION),
}


@dataclass
class Message:
    steps: list
    # The numbers of its steps, including the nested ones.
    numbers: range
    # A plain message must never be refused.
    is_plain: bool
    # Whether it meets an error that joining causes. It must then be refused, even though it catches the error.
    must_fail: bool

    @property
    def expectation(self):
        return "must fail" if self.must_fail else "plain" if self.is_plain else "may be refused"


@dataclass
class Program:
    language: str
    seed: int
    client: str
    is_bulk: bool
    features: list
    # Whether its database has deferred constraints. Only then does the inbox check them at each COMMIT of the program.
    has_constraints: bool
    messages: list
    # One for each of the first deliveries: what happens (throw, cut or kill), and after which step.
    faults: list

    @property
    def is_plain(self):
        return all(message.is_plain for message in self.messages)

    def __str__(self):
        lines = [", ".join([self.client, "bulk handler" if self.is_bulk else "handler", *self.features])]
        for number, message in enumerate(self.messages):
            lines += [f"message {number} ({message.expectation}):", *_lines(message.steps, "  ")]
        return "\n".join([*lines, f'To run it again: make services ARGS="--language {self.language} --seed {self.seed}"'])


def _lines(steps, indent):
    for step in steps:
        details = [f"{name}={value}" for name, value in step.items() if name not in ("number", "on", "do", "steps")]
        yield f"{step['number']:4}{indent}{step['on']}.{step['do']}({', '.join(details)})"
        yield from _lines(step.get("steps", []), indent + "  ")
