"""Carries out the steps of one message. It knows nothing of the inbox."""

from contextlib import contextmanager, nullcontext
from functools import partial
from types import SimpleNamespace

TABLES = ("stock", "wallet", "ledger")


class PlannedFault(Exception):
    pass


class PlannedRollback(Exception):
    pass


class BySql:
    """A table without a model. `sql` returns the first value of the result."""

    def __init__(self, sql, table):
        self.sql, self.table = sql, table

    def find(self, id, locks):
        return SimpleNamespace(id=id, amount=self.sql(f"SELECT amount FROM {self.table} WHERE id = {id}" + " FOR UPDATE" * locks))

    def count(self, owner):
        return self.sql(f"SELECT count(*) FROM {self.table} WHERE owner = {owner}")

    def insert(self, **row):
        self.sql(f"INSERT INTO {self.table} ({', '.join(row)}) VALUES {tuple(row.values())}")

    def add(self, id, more):
        self.sql(f"UPDATE {self.table} SET amount = amount + {more} WHERE id = {id}")

    def save(self, row):
        self.sql(f"UPDATE {self.table} SET amount = {row.amount} WHERE id = {row.id}")


class Service:
    def __init__(self, client, owner, after, is_alone):
        self.client, self.owner, self.after, self.is_alone = client, owner, after, is_alone
        # A hash of all that it has read and caught.
        self.seen = 0

    def run(self, steps, handles):
        for step in steps:
            with self._catching() if step["do"] in ("transaction", "duplicate") else nullcontext():
                self._perform(step, handles)
            self.after(step)

    def _see(self, value):
        self.seen = (31 * self.seen + int(value or 0) + 1) % 997

    @contextmanager
    def _catching(self):
        """It catches the inbox's errors too, as careless code does. Alone, an unplanned error is a mistake of the generator."""
        try:
            yield
        except Exception as error:
            is_planned = isinstance(error, PlannedRollback) or "unique constraint" in str(error) or "is aborted" in str(error)
            if isinstance(error, PlannedFault) or (self.is_alone and not is_planned):
                raise
            self._see(1)

    def _perform(self, step, handles):
        client, name, do = self.client, step["on"], step["do"]
        on = None if name == "db" else handles[name] if name in handles else client.session(name)
        if do == "transaction":
            with client.transaction(step["number"]) if name == "db" else client.nested(on, step["number"]) as own:
                self.run(step["steps"], handles | {step["name"]: own})
                if step["ends"] == "rollback":
                    raise PlannedRollback
        elif do == "close":
            client.close(name)
        elif do in ("commit", "rollback"):
            getattr(on, do)()
        elif do == "flush":
            client.flush(on)
        else:
            with client.lone(step["number"]) if name == "db" else nullcontext(on) as on:
                self._statement(step, on)

    def _statement(self, step, on):
        sql, number, id = partial(self.client.sql, on), step["number"], 10 * self.owner + step.get("row", 0)
        table = (step.get("by") == "model" and self.client.model(on, step["table"])) or BySql(sql, step.get("table"))
        match step["do"]:
            case "read":
                self._see(table.find(id, False).amount)
            case "count":
                self._see(table.count(self.owner))
            case "insert":
                table.insert(owner=self.owner, amount=1000 * number + self.seen)
            case "add":
                table.add(id, number)
            case "edit" | "lock":
                row = table.find(id, step["do"] == "lock")
                row.amount += number
                table.save(row)
            case "violate" | "duplicate":
                table.insert(id=id, owner=self.owner, amount=number)
                self.client.flush(on)
            case "set_local":
                sql(f"SET LOCAL app.tenant = '{number}'")
            case "set_config":
                sql(f"SELECT set_config('app.tenant', '{number}', true)")
            case "setting":
                self._see(sql("SELECT current_setting('app.tenant', true)"))
            case unknown:
                raise ValueError(unknown)
