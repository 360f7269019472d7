"""A program is data: a list of steps for each message of a batch.

A step says what to `do`, and `on` what: "db" is the module's client, and any other name is a transaction or a session.
Each value that is read and each error that is caught changes what later inserts write, so the rows show them."""

from dataclasses import dataclass

TABLES = ("stock", "wallet", "ledger")

# With the last two, the code takes its connection as an argument, and commits on it.
ONE_CONNECTION = ("django", "psycopg-connection", "psycopg2-connection")
CLIENTS = {
    "node": ("pg", "drizzle", "knex", "typeorm", "sequelize", "pg-promise", "prisma", "kysely"),
    "python": ("sqlalchemy", "sessionmaker", "scoped-session", "sqlalchemy-1.4", "sqlmodel", "psycopg", "psycopg2", *ONE_CONNECTION),
}


@dataclass
class Program:
    language: str
    seed: int
    client: str
    is_bulk: bool
    messages: list
    # A plain program must never be refused.
    is_plain: bool
    # One for each of the first deliveries: what happens (throw, cut or kill), and after which step.
    faults: list

    def __str__(self):
        lines = [f"{self.client}, {'bulk handler' if self.is_bulk else 'handler'}, {'plain' if self.is_plain else 'may be refused'}"]
        for number, steps in enumerate(self.messages):
            lines += [f"message {number}:", *_lines(steps, "  ")]
        return "\n".join([*lines, f'To run it again: make services ARGS="--language {self.language} --seed {self.seed}"'])


def _lines(steps, indent):
    for step in steps:
        details = [f"{name}={value}" for name, value in step.items() if name not in ("number", "on", "do", "steps")]
        yield f"{step['number']:4}{indent}{step['on']}.{step['do']}({', '.join(details)})"
        yield from _lines(step.get("steps", []), indent + "  ")
