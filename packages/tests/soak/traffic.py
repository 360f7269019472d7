"""Delivers batches with faults, redelivers what has failed, and checks the result."""

import json
from collections import Counter
from pathlib import Path

from support import Database, record
from support.environment import Environment

SCHEMA = Path(__file__).with_name("schema.sql").read_text()
# The consumers raise a permanent error for multiples of this number.
REFUSED = 1_000_000
# Each kind of connection loss happens once in this many batches.
CYCLE = 30
# A payment to one of these accounts fires a trigger in schema.sql.
LOST_IN_HANDLER = 1
LOST_AT_COMMIT = 2
RECEIVES_MAX = 10
# This makes a leaked message large enough to measure.
PADDING = "x" * 4000
TERMINATE_CONNECTIONS = """
    SELECT count(*) FILTER (WHERE pg_terminate_backend(pid)) FROM pg_stat_activity
    WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()"""


def payment(number: int, account: int = 0, amount: int = 0, trouble: str | None = None) -> dict:
    return record(json.dumps({"number": number, "account": account, "amount": amount, "trouble": trouble, "note": PADDING}))


class Traffic:
    def __init__(self, database: Database, function: Environment) -> None:
        self.database = database
        self.function = function
        self.batches = 0
        self.payments = 0
        self.lost_while_idle = 0
        self.waiting: list[dict] = []
        self.acknowledged: list[dict] = []

    def deliver_batch(self) -> None:
        """Every batch has a failure, because a series of successful batches may free what the failed ones have left."""
        cycle, position = divmod(self.batches, CYCLE)
        self.batches += 1
        # This payment fails only at its first receive. Its number must be odd, or the consumers ignore the error.
        self._enqueue(trouble="handler-fails")
        if position == 5:
            self._enqueue(account=LOST_IN_HANDLER, amount=cycle + 1)
        elif position == 15:
            self._enqueue(account=LOST_AT_COMMIT, amount=cycle + 1)
        else:
            self._enqueue()
        if position == 25:
            self.lost_while_idle += bool(self.database.one(TERMINATE_CONNECTIONS))
        poison = payment(REFUSED) if self.batches % 2 else record(f"not JSON {PADDING}")
        failed = self._invoke(poison, *self.acknowledged[:1])
        assert poison["messageId"] in failed, "a poison message was acknowledged"

    def drain(self) -> None:
        while self.waiting:
            self._invoke()

    def check_effects(self) -> None:
        entries = Counter(number for (number,) in self.database.connection.execute("SELECT number FROM entry"))
        expected = Counter(range(1, self.payments + 1))
        assert entries == expected, f"missing entries: {list(expected - entries)[:10]}, extra entries: {list(entries - expected)[:10]}"

    def check_faults(self, log: str) -> dict[str, int]:
        """Returns how often each fault happened, according to the function's metrics and to Postgres."""
        metrics = [json.loads(line) for line in log.splitlines() if '"_aws"' in line]
        outcomes = {name: sum(line.get(f"lambda_inbox.inbox.{name}", 0) for line in metrics) for name in ("failed", "poison", "duplicates")}
        losses = dict(
            self.database.connection.execute("SELECT sequencename, coalesce(last_value, 0) FROM pg_sequences WHERE schemaname = 'public'")
        )
        losses["lost_while_idle"] = self.lost_while_idle
        for faults, planned in (outcomes, self.batches), (losses, self.batches // CYCLE):
            # A lost connection can prevent the other faults of its batch.
            assert min(faults.values()) >= 0.75 * planned, f"expected about {planned} of each fault, but counted {faults}"
        return outcomes | losses

    def _enqueue(self, **fields) -> None:
        self.payments += 1
        self.waiting.append(payment(self.payments, **fields))

    def _invoke(self, *extra: dict) -> set[str]:
        """Delivers the waiting messages, and `extra` ones that are never redelivered. Returns the ids that have failed."""
        records = [*self.waiting, *extra]
        response = self.function.invoke({"Records": records})
        assert response, f"the process has died or hung in batch {self.batches}"
        if "errorType" in response:
            failed = {message["messageId"] for message in records}
        else:
            failed = {item["itemIdentifier"] for item in response["batchItemFailures"]}
        for message in self.waiting:
            receives = int(message["attributes"]["ApproximateReceiveCount"])
            assert receives < RECEIVES_MAX, f"a healthy message keeps failing in batch {self.batches}: {response}"
            message["attributes"]["ApproximateReceiveCount"] = str(receives + 1)
        self.acknowledged = [message for message in self.waiting if message["messageId"] not in failed]
        self.waiting = [message for message in self.waiting if message["messageId"] in failed]
        return failed
