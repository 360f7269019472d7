"""Draws a program from a seed. Alone, it always stores the same rows, and never waits for a lock of its own."""

import random

from support import conformance

from . import features
from .program import BACKGROUND_FEATURES, CLIENTS, FEATURES, ONE_CONNECTION, ROWS, TABLES, UNCHANGED_ROW, UNREAD_ROW, Message, Program

READS = ("read", "read", "count", "setting")
WRITES = ("insert", "insert", "add", "add", "edit")
# The share of programs whose connections may get in each other's way. In Node, a refusal of that takes three seconds.
DARING = {"node": 0.06, "python": 0.3}

ERRORS = conformance("handlers/joined_errors")
# When the server raises an error, by its outcome in that list. A deadlock usually does not happen again in the retry.
RAISED = {"catchable": "always", "retry": "once if joined", "fail": "if joined"}


def generate(language, seed):
    dice = random.Random(f"{language} {seed}")
    client = CLIENTS[language][seed % len(CLIENTS[language])]
    # These clients have no connection for a second thread.
    possible = [feature for feature in FEATURES if client not in ONE_CONNECTION or feature not in BACKGROUND_FEATURES]
    chosen = dice.sample(possible, min(dice.choice([0, 0, 0, 1, 1, 1, 1, 2, 3]), len(possible)))
    author = Author(dice, language, client, chosen)
    can_overlap = any(feature in BACKGROUND_FEATURES for feature in chosen)
    messages = [author.message() for _ in range(dice.choice([2, 2, 3] if can_overlap else [1, 1, 1, 2, 3]))]
    # Kills are rare, because each one costs the start of a process.
    acts = dice.choices(["throw", "cut", "kill"], [70, 26, 4], k=dice.choice([1, 1, 2] if can_overlap else [0, 1, 1, 1, 2]))
    faults = [{"act": act, "after": author.fault_position()} for act in acts]
    has_constraints = "deferred" in chosen or author.chance(0.4)
    return Program(language, seed, client, author.chance(0.2), chosen, has_constraints, messages, faults)


class Author:
    def __init__(self, dice, language, client, features):
        self.dice = dice
        self.language = language
        self.client = client
        self.features = features
        self.is_daring = self.chance(DARING[language])
        # That of the limiter which all messages share.
        self.concurrency = dice.choice([1, 1, 2])
        self.count = 0
        self.is_first_message = True
        # What the judge expects of the current message.
        self.is_plain = True
        self.must_fail = False
        # For each connection, the tables and rows that it has written and not committed. An insert has the row None.
        self.held = {}
        # The numbers of the steps after which a failure is likely to meet unfinished work.
        self.critical_steps = []
        # The numbers of the steps that no handler awaits. An error there would not fail the message, so they get no fault.
        self.background_steps = set()

    def message(self):
        first_number = self.count + 1
        self.is_plain = True
        self.must_fail = False
        usual = [self.lone, self.lone, self.transaction, self.transaction]
        if self.language == "node":
            usual = [*usual, self.parallel] * 3 + [self.unawaited, self.batch]
        elif self.client != "django":
            usual += [self.sessions] * 3
        parts = self.dice.choices(usual, k=self.dice.randint(1, 2 if self.features else 4))
        # Without the insert, no row would show the last reads. With it, no other step would ever be the last.
        ending = [lambda: self.statement("db", ["insert"])] if self.chance(0.7) else []
        parts = features.mix_in(self, parts, ending)
        steps = [step for part in parts for step in part()]
        self.is_first_message = False
        return Message(steps, range(first_number, self.count + 1), self.is_plain and not self.must_fail, self.must_fail)

    def fault_position(self):
        if self.critical_steps and self.chance(0.7):
            return self.dice.choice(self.critical_steps)
        return self.dice.choice([number for number in range(1, self.count + 1) if number not in self.background_steps])

    def chance(self, share):
        return self.dice.random() < share

    def step(self, on, do, **details):
        self.count += 1
        return {"number": self.count, "on": on, "do": do, **details}

    def on_row(self, on, do, table, row):
        if do in ("violate", "duplicate") and "error" in self.features:
            outcome = self.dice.choice(["catchable", "catchable", "retry", "fail"])
            sqlstate = self.dice.choice([error["sqlstate"] for error in ERRORS if error["outcome"] == outcome])
            self.must_fail |= outcome == "fail"
            return self.step(on, "raise" if do == "violate" else "catch", table=table, row=row, sqlstate=sqlstate, when=RAISED[outcome])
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

    def beside_or_inside(self, on):
        return self.lone() if self.client not in ONE_CONNECTION and self.chance(0.2) else self.inside(on)

    def transaction(self, on="db", error_share=0.2):
        """The program catches its failure. If it catches an error inside, its COMMIT rolls back."""
        name = "own" if on == "db" else f"{on}/nested"
        step = self.step(on, "transaction", name=name, ends=self.dice.choice(["commit", "commit", "rollback"]), steps=[])
        self.held.setdefault(name.partition("/")[0], set())
        for _ in range(self.dice.randint(1, 4)):
            step["steps"] += self.beside_or_inside(name)
        if self.chance(error_share):
            step["steps"] += self.statement(name, ["violate", "duplicate"] if on == "db" else ["violate"])
        if on == "db":
            del self.held[name]
        return [step]

    def parallel(self):
        """Promise.all."""
        return [self.step("db", "all") | {"steps": self.branches(self.dice.randint(2, 3))}]

    def branches(self, count):
        """All branches add to one row, so they meet and cannot deadlock."""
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
            if self.language == "node" and self.chance(0.3):
                step["steps"].append(self.step("own", "all") | {"steps": [self.on_row("own", "add", table, its_row) for _ in range(2)]})
            return step

        def branch():
            step = self.step("db", "branch", sleeps_ms=self.dice.randrange(4))
            steps = [self.dice.choice([lone, transaction])() for _ in range(self.dice.randint(1, 2))]
            return step | {"steps": [*steps, self.on_row("db", "insert", table, None)]}

        return [branch() for _ in range(count)]

    def unawaited(self):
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
