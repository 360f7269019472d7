"""What the packages send: how many round trips it takes, and whether a pooler can pass it on."""

import re
import uuid

import psycopg
from bad_days.gaps import ON_PSYCOPG2, OWN_PINS
from bad_days.stage import batch, row
from support import PgBouncer
from support.create_inbox import message
from support.events import kinesis

# https://docs.aws.amazon.com/AmazonRDS/latest/UserGuide/rds-proxy-pinning.html, for PostgreSQL. The proxy does not look into functions.
PINS = [
    r"(^|;)\s*(SET|RESET|PREPARE|DISCARD|DEALLOCATE|EXECUTE|DECLARE|LISTEN|LOAD)\b",
    r"\b(CREATE|REPLACE|INTO)\s+((GLOBAL|LOCAL)\s+)?TEMP(ORARY)?\b",
    r"\b(set_config|nextval|setval|pg_(try_)?advisory_lock(_shared)?)\s*\(",
]
BYTES_MAX = 16_000
# The processes that also try our own `connect`, and its name there.
CONNECT = {"pg": "connect", "psycopg": "connect", "async psycopg": "async connect"}


def pins(sql):
    without_strings = re.sub(r"'[^']*'", "''", sql)
    return len(sql.encode()) > BYTES_MAX or any(re.search(it, without_strings, re.IGNORECASE) for it in PINS)


def has_connect(function):
    return function.client in CONNECT


class Statements:
    @row("round trips")
    def test_ten_messages_take_at_most_22_round_trips(self, function):
        if function.name == "python asyncpg":
            # The pools of earlier tests would connect again by themselves, through the same wire.
            function.restart()
        function.warm_up(pool=1)
        counted = []
        # A driver prepares a statement once, so the best batch counts.
        for _ in range(3):
            function.wire.trips.clear()
            self.assert_back(function, batch(10), [])
            counted.append([trip[:90] for trip in function.wire.trips])
        self.assertEqual(function.column("SELECT count(*) FROM effect"), [30])
        self.assertIn(min(map(len, counted)) - 2 * (function.name in ON_PSYCOPG2), range(10, 23), counted[-1])

    @row("round trips")
    def test_one_message_takes_three_round_trips_also_after_a_pause(self, function):
        if function.name == "python asyncpg":
            # The pools of earlier tests would connect again by themselves, through the same wire.
            function.restart()
        function.warm_up(pool=1)
        # The pool of asyncpg resets a connection that it gets back.
        expected = 3 + (function.name == "python asyncpg") + 2 * (function.name in ON_PSYCOPG2)
        for idle in 0, 300:
            counted = []
            # A driver prepares a statement once, so the best batch counts.
            for _ in range(3):
                function.wire.trips.clear()
                self.assert_back(function, batch(1), [], idle=idle)
                counted.append([trip[:90] for trip in function.wire.trips])
                self.assertFalse(function.has_looked_up())
            self.assertEqual(min(map(len, counted)), expected, counted[-1])
        self.assertEqual(function.column("SELECT count(*) FROM effect"), [6])

    def assert_no_pin(self, function, sql=()):
        def order(does):
            return message(does, sql=sql, order=f"tenant/{uuid.uuid4()}/order/{uuid.uuid4()}")

        function.setup["options"] = {"key": "/order", "failureLog": True}
        for form in "createInbox", "bulk":
            good = [order("runs") for _ in range(14)]
            bad = [order(it) for it in ("fails", "fails in a query", "is poison", "breaks a deferred constraint")]
            self.assert_back(function, good[:10], [], form=form)
            self.assert_back(function, good[8:12] + bad + good[12:], bad, form=form)
        bad = [order("fails in a query") for _ in range(10)]
        self.assert_back(function, bad, bad)
        stream = kinesis(*((f"shardId-000000000003:{n:056}", f"customer-{n}", order("runs")["body"]) for n in range(10)))
        self.assertEqual(function.invoke(stream), {"batchItemFailures": []})

        sent = function.wire.statements()
        self.assertIn("SELECT * FROM missing", sent)
        found = [it for it in sent if pins(re.sub(OWN_PINS.get(function.name, ""), "", it))]
        self.assertFalse([f"{len(it)} bytes: {it[:600]}" for it in found[:3]])

    @row("RDS Proxy")
    def test_nothing_pins_a_session_of_rds_proxy(self, function):
        self.assert_no_pin(function)

    @row("RDS Proxy", only=has_connect)
    def test_nothing_pins_a_session_of_rds_proxy_with_our_connect(self, function):
        function.setup["client"] = CONNECT[function.client]
        # A driver may prepare a statement that repeats, and deallocate it after a failure.
        self.assert_no_pin(function, ["UPDATE account SET balance = balance + 1"])

    @row("pooler", only=has_connect)
    def test_two_copies_behind_pgbouncer_run_only_their_own_statements(self, function):
        pooler = PgBouncer(function.database)
        self.addCleanup(pooler.stop)
        function.setup |= {"client": CONNECT[function.client], "url": pooler.url}

        def pay_into(account):
            records = batch(8, "runs", sql=[f"UPDATE account SET balance = balance + 1 WHERE id = {account}"])
            self.assert_back(function, records, [], copy=account)

        pay_into(1)
        with psycopg.connect(pooler.url) as bystander:
            # Its transaction takes the session that the first copy has used. So both copies now get the same new one.
            bystander.execute("SELECT 1")
            pay_into(2)
            pay_into(1)
        self.assertEqual(function.column("SELECT balance FROM account ORDER BY id"), [16, 8])
