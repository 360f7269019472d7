"""Carries out the steps of one message. It knows nothing of the inbox."""

import re
import time
from concurrent.futures import as_completed
from contextlib import contextmanager, nullcontext
from functools import partial
from types import SimpleNamespace

from background import caches, start_thread, submit

TABLES = ("stock", "wallet", "ledger")
PLANNED = "planned error|(unique|foreign key) constraint|is aborted"

# The owners whose message has met an error that happens only once.
has_met_error = set()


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
    def __init__(self, client, body, after, mode):
        self.client = client
        self.body = body
        self.owner = body["owner"]
        self.after = after
        self.mode = mode
        # A hash of all that it has read and caught.
        self.seen = 0

    def run(self, steps, handles):
        for step in steps:
            with self._catching() if step["do"] in ("transaction", "duplicate", "catch", "try_commit") else nullcontext():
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
            is_planned = isinstance(error, PlannedRollback) or re.search(PLANNED, str(error))
            if isinstance(error, PlannedFault) or (self.mode == "alone" and not is_planned):
                raise
            self._see(1)

    def _raises(self, step):
        """Whether the server must raise the step's error now."""
        if step["when"] == "always":
            return True
        if self.mode != "joined" or (step["when"] == "once if joined" and self.owner in has_met_error):
            return False
        if step["when"] == "once if joined":
            has_met_error.add(self.owner)
        return True

    def _run_job(self, job):
        """Runs in another thread. The job has its own hash, because the order in which jobs end varies."""
        time.sleep(job["sleeps_ms"] / 1000)
        Service(self.client, self.body, self.after, self.mode).run(job["steps"], {})
        if job["do"] == "branch":
            self.after(job)

    def _cached(self, step):
        if self.body["cache"] not in caches:
            caches[self.body["cache"]] = submit(2, self._load_rate, step)
        return caches[self.body["cache"]]

    def _load_rate(self, step):
        time.sleep(step.get("sleeps_ms", 0) / 1000)
        with (self.client.transaction if step.get("in_transaction") else self.client.lone)(step["number"]) as on:
            return self.client.sql(on, "SELECT amount FROM rate")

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
        elif do == "try_commit":
            on.commit()
        elif do == "flush":
            client.flush(on)
        elif do == "limited":
            for future in as_completed([submit(step["concurrency"], self._run_job, job) for job in step["steps"]]):
                future.result()
        elif do == "emit":
            (start_thread if step["runs_in"] == "thread" else partial(submit, 2))(self._run_job, step)
        elif do == "sleep":
            time.sleep(step["sleeps_ms"] / 1000)
        elif do == "prefetch":
            self._cached(step)
        elif do == "cached":
            self._see(self._cached(step).result())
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
            case "raise" | "catch":
                sqlstate = step["sqlstate"] if self._raises(step) else ""
                sql(f"UPDATE {step['table']} SET amount = amount + {number} + fail_with('{sqlstate}') WHERE id = {id}")
            case "sql":
                sql(step["text"].replace("$owner", str(self.owner)))
            case "set_local":
                sql(f"SET LOCAL app.tenant = '{number}'")
            case "set_config":
                sql(f"SELECT set_config('app.tenant', '{number}', true)")
            case "setting":
                self._see(sql("SELECT current_setting('app.tenant', true)"))
            case unknown:
                raise ValueError(unknown)
