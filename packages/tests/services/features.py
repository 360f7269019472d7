"""Draws the steps of a program's features: limiters, listeners, caches, caught errors and deferred constraints.

Each function takes the `Author` of generate.py. Only `mix_in` is called from there."""

from functools import partial

from .program import TABLES, UNCHANGED_ROW, UNREAD_ROW

# How long background work waits for a remote service. The longer delays last until the next message has begun.
DELAYS_MS = (0, 5, 25, 50, 50)

INSERT = "INSERT INTO {} (owner, amount) VALUES ($owner, $key)"
DELETE = "DELETE FROM {} WHERE owner = $owner AND amount = $key"
MOVE_SEAT = "UPDATE seat SET amount = -amount WHERE id = (SELECT max(id) FROM seat WHERE owner = $owner AND amount = $key)"
# Each has the statements that commit beforehand, the statement that violates a deferred constraint, and the statement that repairs it.
VIOLATIONS = (
    ([], INSERT.format("child"), INSERT.format("parent")),
    ([INSERT.format("parent"), INSERT.format("child")], DELETE.format("parent"), DELETE.format("child")),
    ([INSERT.format("seat")], INSERT.format("seat"), MOVE_SEAT),
)


def mix_in(author, parts, ending):
    """Returns all parts of a message in their order. A part is a function that draws steps. The first message uses every feature."""
    beginning = []
    if "listener" in author.features and not author.is_first_message:
        beginning.append(partial(remote_call, author))
    for feature in author.features:
        if not author.is_first_message and author.chance(0.15):
            continue
        part = partial(PARTS[feature], author)
        if feature == "cache":
            beginning.append(partial(prefetch, author))
        if feature == "listener" and author.language == "python" and not author.is_daring:
            # A thread does not wait for the handler's own transactions, so only a listener that starts after them is never refused.
            ending = [*ending, part]
            continue
        for _ in range(author.dice.choice([1, 1, 2])):
            parts.insert(author.dice.randint(0, len(parts)), part)
    return [*beginning, *parts, *ending]


def limiter(author):
    """Jobs for a limiter that all messages share. If one job fails, the handler fails while the others are still queued."""
    step = author.step("db", "limited", concurrency=author.concurrency)
    jobs = author.branches(author.dice.randint(2, 4))
    # The second job usually outlasts the rollback that follows a failure of the first.
    jobs[1]["sleeps_ms"] = author.dice.choice(DELAYS_MS)
    if author.language == "node":
        # A job that is queued late can get behind a job of the next message.
        for job in jobs[1:]:
            job["queued_after_ms"] = author.dice.choice(DELAYS_MS) if author.chance(0.4) else 0
    if author.is_first_message:
        author.critical_steps.append(jobs[0]["steps"][0]["number"])
    return [step | {"steps": jobs}]


def listener(author):
    """Work that the handler starts and does not await. It writes after a timer, after reads, or after both."""
    dice = author.dice
    table = dice.choice(TABLES)
    step = author.step("db", "emit", sleeps_ms=dice.choice(DELAYS_MS))
    if author.language == "python":
        step["runs_in"] = dice.choice(["thread", "executor"])
        author.is_plain &= not author.is_daring
    steps = [author.on_row("db", "read", table, UNCHANGED_ROW) for _ in range(dice.choice([0, 0, 1, 3]))]
    if author.chance(0.5):
        steps.append(author.on_row("db", "add", table, UNREAD_ROW))
    else:
        transaction = author.step("db", "transaction", name="own", ends="commit")
        steps.append(transaction | {"steps": [author.on_row("own", dice.choice(["add", "lock"]), table, UNREAD_ROW)]})
    author.background_steps.update(range(step["number"] + 1, author.count + 1))
    if author.chance(0.2):
        author.critical_steps.append(step["number"])
    return [step | {"steps": steps}]


def remote_call(author):
    """Keeps a message open for so long that a listener of the previous message would write meanwhile."""
    step = author.step("db", "sleep", sleeps_ms=max(DELAYS_MS))
    author.critical_steps.append(step["number"])
    return [step]


def prefetch(author):
    """Starts to load the cache that all messages share, unless an earlier message has done that. It does not await the load."""
    step = author.step("db", "prefetch", sleeps_ms=author.dice.choice(DELAYS_MS), in_transaction=author.chance(0.3))
    if author.is_first_message:
        author.critical_steps.append(step["number"])
    return [step]


def cache(author):
    """Awaits the cache, and writes a row that depends on its value."""
    return [author.step("db", "cached"), *author.statement("db", ["insert"])]


def error(author):
    """A statement that fails, by itself or in a transaction. `Author.on_row` chooses the error."""
    return author.statement("db", ["duplicate"]) if author.chance(0.4) else author.transaction(error_share=1)


def deferred(author):
    """A transaction that violates a deferred constraint, and may repair that. The program catches the error of its COMMIT."""
    dice = author.dice
    preparation, violation, repair = dice.choice(VIOLATIONS)
    key = str(author.count + 1)

    def statement(on, sql):
        return author.step(on, "sql", text=sql.replace("$key", key))

    def maybe_nested(on, sql):
        if author.chance(0.75):
            return statement(on, sql)
        nested = author.step(on, "transaction", name=f"{on}/nested", ends=dice.choice(["commit", "commit", "rollback"]))
        return nested | {"steps": [statement(nested["name"], sql)]}

    def work(on):
        author.held[on] = set()
        steps = [maybe_nested(on, violation)]
        for _ in range(dice.randint(0, 2)):
            steps += author.beside_or_inside(on)
        if author.chance(0.5):
            steps.append(maybe_nested(on, repair))
        del author.held[on]
        return steps

    steps = [statement("db", sql) for sql in preparation]
    if author.language == "python" and author.client != "django" and author.chance(0.3):
        return [*steps, *work("first"), *(author.step("first", do) for do in ("try_commit", "rollback", "close"))]
    transaction = author.step("db", "transaction", name="own", ends=dice.choice(["commit"] * 5 + ["rollback"]))
    return [*steps, transaction | {"steps": work("own")}]


PARTS = {"limiter": limiter, "listener": listener, "cache": cache, "error": error, "deferred": deferred}
