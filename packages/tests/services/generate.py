"""Draws a program from a seed. Alone, it always stores the same rows, and never waits for a lock of its own."""

import random

from .program import CLIENTS, ONE_CONNECTION, TABLES, Program

ROWS = (1, 2, 3)
# Only transactions that roll back change this row, so a read beside them has one right answer.
UNCHANGED_ROW = 4
# Nothing reads this row, so it does not matter when a write arrives.
UNREAD_ROW = 5

READS = ("read", "read", "count", "setting")
WRITES = ("insert", "insert", "add", "add", "edit")
# The share of programs whose connections may get in each other's way. In Node, a refusal of that takes three seconds.
DARING = {"node": 0.06, "python": 0.3}


def generate(language, seed):
    dice = random.Random(f"{language} {seed}")
    client = CLIENTS[language][seed % len(CLIENTS[language])]
    author = Author(dice, language, client)
    messages = [author.message() for _ in range(dice.choice([1, 1, 1, 2, 3]))]
    # Kills are rare, because each one costs the start of a process.
    acts = dice.choices(["throw", "cut", "kill"], [70, 26, 4], k=dice.choice([0, 1, 1, 1, 2]))
    faults = [{"act": act, "after": dice.randint(1, author.count)} for act in acts]
    return Program(language, seed, client, dice.random() < 0.2, messages, author.is_plain, faults)


class Author:
    def __init__(self, dice, language, client):
        self.dice, self.language, self.client = dice, language, client
        self.is_daring, self.is_plain, self.count = dice.random() < DARING[language], True, 0
        # For each connection, the tables and rows that it has written and not committed. An insert has the row None.
        self.held = {}

    def message(self):
        parts = [self.lone, self.lone, self.transaction, self.transaction]
        if self.language == "node":
            parts = [*parts, self.parallel] * 3 + [self.unawaited, self.batch]
        elif self.client != "django":
            parts += [self.sessions] * 3
        steps = [step for _ in range(self.dice.randint(1, 4)) for step in self.dice.choice(parts)()]
        # Without the insert, no row would show the last reads. With it, no other step would ever be the last.
        return steps + (self.statement("db", ["insert"]) if self.chance(0.7) else [])

    def chance(self, share):
        return self.dice.random() < share

    def step(self, on, do, **details):
        self.count += 1
        return {"number": self.count, "on": on, "do": do, **details}

    def on_row(self, on, do, table, row):
        return self.step(on, do, table=table, **({"row": row} if row else {}), by=self.dice.choice(["model", "model", "sql"]))

    def statement(self, on, acts):
        """One step, or none if it does not fit beside the open transactions."""
        do, table = self.dice.choice(acts), self.dice.choice(TABLES)
        if do in ("setting", "set_local", "set_config"):
            self.is_plain &= not (self.language == "node" and on == "db" and self.held)
            return [self.step(on, do)]
        row = None if do in ("insert", "count") else self.dice.choice(ROWS)
        connection = on.partition("/")[0]
        others = {it for name, held in self.held.items() if name != connection for it in held}
        if do in READS:
            is_in_the_way = any(table == it for it, _ in others)
        elif row and (table, row) in others:
            return []
        else:
            is_in_the_way = bool(self.held.keys() - {connection})
        if is_in_the_way and not self.is_daring:
            return []
        self.is_plain &= not is_in_the_way
        if do not in READS and on != "db":
            self.held.setdefault(connection, set()).add((table, row))
        return [self.on_row(on, do, table, row)]

    def lone(self):
        return self.statement("db", [*READS, *WRITES, "duplicate", "duplicate"])

    def inside(self, on):
        if on.count("/") < 2 and self.chance(0.15):
            return self.transaction(on)
        return self.statement(on, [*READS, *WRITES, "lock", "lock", "set_local", "set_config"])

    def transaction(self, on="db"):
        """The program catches its failure. If it catches an error inside, its COMMIT rolls back."""
        name = "own" if on == "db" else f"{on}/nested"
        step = self.step(on, "transaction", name=name, ends=self.dice.choice(["commit", "commit", "rollback"]), steps=[])
        self.held.setdefault(name.partition("/")[0], set())
        for _ in range(self.dice.randint(1, 4)):
            step["steps"] += self.lone() if self.client not in ONE_CONNECTION and self.chance(0.2) else self.inside(name)
        if self.chance(0.2):
            step["steps"] += self.statement(name, ["violate", "duplicate"] if on == "db" else ["violate"])
        if on == "db":
            del self.held[name]
        return [step]

    def parallel(self):
        """Promise.all. All branches add to one row, so they meet and cannot deadlock."""
        table, row = self.dice.choice(TABLES), self.dice.choice(ROWS)

        def lone():
            do = self.dice.choice(["add", "duplicate", "read"])
            return self.on_row("db", do, table, UNCHANGED_ROW if do == "read" else row)

        def transaction():
            ends, its_row = self.dice.choice([("commit", row), ("commit", row), ("rollback", row), ("rollback", UNCHANGED_ROW)])
            step = self.step("db", "transaction", name="own", ends=ends, steps=[])
            if self.chance(0.3):
                step["steps"].append(self.step("own", "set_local"))
            step["steps"].append(self.on_row("own", self.dice.choice(["add", "lock"]), table, its_row))
            if self.chance(0.3):
                step["steps"].append(self.step("own", "all") | {"steps": [self.on_row("own", "add", table, its_row) for _ in range(2)]})
            return step

        def branch():
            step = self.step("db", "branch", sleeps_ms=self.dice.randrange(4))
            steps = [self.dice.choice([lone, transaction])() for _ in range(self.dice.randint(1, 2))]
            return step | {"steps": [*steps, self.on_row("db", "insert", table, None)]}

        return [self.step("db", "all") | {"steps": [branch() for _ in range(self.dice.randint(2, 3))]}]

    def unawaited(self):
        self.is_plain = False
        return [self.on_row("db", "unawaited", self.dice.choice(TABLES), UNREAD_ROW)]

    def batch(self):
        """Adds to a row of each table in one call, as Prisma's $transaction([...]) does."""
        return [self.step("db", "batch", row=self.dice.choice(ROWS))]

    def sessions(self):
        """Sessions that are open side by side. With a plain driver, each is a connection of the pool."""
        count = 1 if self.client in ONE_CONNECTION else self.dice.randint(1, 3)
        names = self.dice.sample(["first", "second", "global", "scoped", "core"], count)
        steps, on = [], names[0]
        for _ in range(self.dice.randint(2, 9)):
            on = self.dice.choice([on, on, *names])
            do = self.dice.choice(["work"] * 8 + ["flush", "commit", "commit", "rollback", "close", "duplicate"])
            if do == "work":
                steps += self.inside(on)
            elif do == "flush":
                steps.append(self.step(on, do))
            elif do == "duplicate":
                steps += self.statement(on, [do]) + self.end(on, ["rollback"])
            else:
                steps += self.end(on, [do])
        for on in names:
            usual = ["commit"] if on in ("global", "scoped") else ["commit", "close"]
            steps += self.end(on, self.dice.choice([usual, usual, usual, ["close"]]))
        if "global" in names and count > 1 and self.chance(0.5):
            # It begins a transaction that nobody ends.
            steps += self.statement("global", ["read"])
        return steps

    def end(self, on, acts):
        if self.held.pop(on, None) and acts == ["close"]:
            # The inbox takes changes that were never flushed for a forgotten commit.
            self.is_plain &= not self.is_daring
            acts = acts if self.is_daring else ["flush", "close"]
        return [self.step(on, do) for do in acts]
