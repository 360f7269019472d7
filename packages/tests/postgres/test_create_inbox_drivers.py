"""createInbox on the plain drivers, which send a COMMIT together with the next message's claim."""

import re
import socket
import uuid
from functools import partial
from itertools import groupby

import psycopg
from support import PgBouncer, record
from support.create_inbox import SideBySide, for_each, message
from support.events import kinesis
from support.wire import Wire

# The round trips of a process's first message, once it has connected. asyncpg takes two for each query whose value we read, and its
# pool resets each connection that it gets back.
FIRST_BATCH = {"pg": 5, "postgres": 5, "psycopg": 6, "async psycopg": 6, "asyncpg": 12}


def is_plain(function):
    return function.client in ("pg", "psycopg")


def is_async(function):
    return function.client != "psycopg"


class PlainDrivers(SideBySide):
    clients = (("node", "pg"), ("node", "postgres"), ("python", "psycopg"), ("python", "async psycopg"), ("python", "asyncpg"))

    def wire(self, function):
        wire = Wire(function.database.url)
        self.addCleanup(wire.stop)
        return wire

    @for_each
    def test_a_message_costs_one_round_trip_besides_those_of_its_handler(self, function):
        wire = self.wire(function)
        batches, trips = [[message() for _ in range(size)] for size in (10, 10, 30)], []
        for batch in batches:
            wire.trips.clear()
            self.assert_back(function, batch, [], url=wire.url, pool=1, still_clock=True)
            trips.append([trip for trip in wire.trips if b"INSERT INTO effect" not in trip])
        self.assert_booked(function, *(it for batch in batches for it in batch))
        claims = [(b"BEGIN" in trip, b"COMMIT" in trip) for trip in trips[2] if b"claim_message" in trip]
        self.assertEqual(claims, [(True, False)] + [(True, True)] * 29)
        # The pool of asyncpg resets a connection that it gets back.
        resets = function.client == "asyncpg"
        self.assertEqual([len(it) - resets for it in trips[1:]], [11, 31], trips[1])

    @for_each
    def test_keys_are_looked_up_after_a_duplicate_or_a_failure_and_for_redeliveries_and_groups(self, function):
        wire, good = self.wire(function), [message(id=f"order-{number}") for number in range(9)]
        copy, other, bad = message(id="order-0"), message(id="order-1", amount=2), message("fails", id="bad")
        good[6]["attributes"]["ApproximateReceiveCount"] = "2"

        def looks_up(batch, back=(), idle=0):
            wire.trips.clear()
            self.assert_back(function, batch, back, url=wire.url, options={"key": "/id"}, still_clock=True, idle=idle)
            return b"look_up" in next(trip for trip in wire.trips if b"look_up" in trip or b"claim_message" in trip)

        self.assertFalse(looks_up(good[:2]))
        self.assertFalse(looks_up([copy, good[2], other], [other]))
        self.assertEqual(function.report(other)["outcome"], "mismatch")
        self.assertTrue(looks_up([good[3]]))
        self.assertFalse(looks_up([good[4], bad], [bad]))
        self.assertTrue(looks_up([good[5]]))
        self.assertTrue(looks_up([good[6]]))
        function.end_sessions()
        self.assertFalse(looks_up([good[7]]))
        self.assertFalse(looks_up([good[8]], idle=5.1))
        good += [message(None, "a", id=f"{place} in a group") for place in ("first", "second")]
        self.assertTrue(looks_up(good[9:]))
        self.assert_booked(function, *good)

    @for_each
    def test_a_fifo_message_that_is_alone_in_its_batch_takes_three_round_trips(self, function):
        wire, new = self.wire(function), [message(None, "account-7", id=f"order-{number}") for number in range(3)]
        setup = {"url": wire.url, "pool": 1, "options": {"key": "/id"}, "still_clock": True, "idle": 60}
        for alone in new:
            wire.trips.clear()
            self.assert_back(function, [alone], [], **setup)
        # The pool of asyncpg resets a connection that it gets back.
        self.assertEqual(len(wire.trips) - (function.client == "asyncpg"), 3, wire.trips)

        self.assert_back(function, [copy := message(None, "account-7", id="order-0")], [], **setup)
        self.assertEqual(function.report(copy)["outcome"], "duplicate")
        self.assert_booked(function, *new)

    def looks_up_first(self, function, wire, event, **setup):
        """Delivers the event, and returns whether keys were looked up before the first claim."""
        wire.trips.clear()
        self.assertEqual(function.invoke(event, url=wire.url, still_clock=True, **setup), {"batchItemFailures": []}, function.logged())
        first_claim = next(position for position, trip in enumerate(wire.trips) if re.search(rb"\.claim(_message|_set)?\(", trip))
        return any(b"look_up" in trip for trip in wire.trips[:first_claim])

    @for_each(only=is_plain)
    def test_streams_keys_of_an_earlier_kind_and_exactly_once_keep_the_look_up(self, function):
        wire = self.wire(function)
        looks_up = partial(self.looks_up_first, function, wire)
        by_attribute = {"attribute": "id"}
        for _ in range(2):
            self.assertTrue(looks_up({"Records": [message()]}, form="exactlyOnce"))
        self.assertFalse(looks_up({"Records": [message()]}))
        self.assertTrue(looks_up(kinesis(("shardId-7:1", "customer", "{}"))))
        self.assertFalse(looks_up({"Records": [record("{}", attributes={"id": "order-1"})]}, options=by_attribute))
        # An earlier release has stored an all-zero id as the key.
        self.assertTrue(looks_up({"Records": [record("{}", attributes={"id": str(uuid.UUID(int=0))})]}, options=by_attribute))

    @for_each(only=is_plain)
    def test_bulk_handlers_and_adapters_skip_the_look_up_only_within_five_seconds(self, function):
        wire = self.wire(function)
        for setup in {"form": "bulk"}, {"client": "own"}:
            seen = [self.looks_up_first(function, wire, {"Records": [message(), message()]}, idle=idle, **setup) for idle in (0, 4.9, 5.1)]
            self.assertEqual(seen, [True, False, True], setup)
            self.assertTrue(self.looks_up_first(function, wire, {"Records": [message(None, "account-7")]}, **setup))

    @for_each
    def test_the_first_batch_adds_two_queries_for_its_checks_and_no_look_up(self, like):
        function = self.start(like, AWS_LAMBDA_FUNCTION_NAME="payments")
        wire = self.wire(function)
        self.assert_back(function, [message()], [], url=wire.url, pool=1)
        # The driver's own statements are left out, and asyncpg sends some of ours twice.
        steps = "pg_trigger|has_function_privilege|check_consumer\\(|look_up|claim_message|INSERT INTO effect|prove(?=\\w*\\()|COMMIT"
        sent = [set(found) for sql, _ in groupby(wire.statements()) if (found := re.findall(steps, sql))]
        checks = [{"pg_trigger", "has_function_privilege"}, {"check_consumer("}]
        # In a query of its own, Python asks whether the first handler has written anything.
        proofs = [{"prove"}] * (function.language == "python") + [{"prove", "COMMIT"}]
        self.assertEqual(sent, [*checks, {"claim_message"}, {"INSERT INTO effect"}, *proofs])
        first = next(position for position, trip in enumerate(wire.trips) if b"pg_trigger" in trip)
        self.assertEqual(len(wire.trips) - first, FIRST_BATCH[function.client], [trip[:60] for trip in wire.trips[first:]])

    @for_each
    def test_a_first_key_that_is_busy_is_no_outage(self, function):
        held, last = message(), message()
        with psycopg.connect(function.database.url) as other:
            other.execute("SELECT lambda_inbox.claim('payments', %s)", [held["messageId"]])
            self.assert_back(function, [held, last], [held], copy="busy first key")
            other.rollback()
        self.assert_booked(function, last)
        self.assertEqual((function.report(held)["outcome"], function.warnings()), ("busy", []))

    def meets_a_silent_database_after_a_pause(self, like, concurrency):
        function = self.start(like, AWS_LAMBDA_FUNCTION_NAME="payments")
        wire = self.wire(function)
        setup = {"url": wire.url, "options": {"concurrency": concurrency}, "still_clock": True}
        self.assert_back(function, [message()], [], **setup)
        function.forget()
        with socket.create_server(("127.0.0.1", 0)) as deaf:
            wire.lead_to(f"postgres://127.0.0.1:{deaf.getsockname()[1]}")
            wire.silence()
            # Nothing is answered after the first swallowed request, so each poll then reports a new one, and every later wait times out.
            # The invocation is short because psycopg's pool waits for a connection in real time.
            with function.timing_out(lambda: {object()} if wire.stalled_links else set()):
                answer = function.invoke({"Records": [message(), message(), message()]}, seconds=4, idle=5.1, **setup)
        self.assertIn("cannot use its database", str(answer), function.logged())
        counts = [sum(line.get(f"lambda_inbox.inbox.{name}", 0) for line in function.lines("_aws")) for name in ("outages", "failed")]
        self.assertEqual(counts, [1, 0], function.logged())
        self.assert_booked(function)

    @for_each
    def test_a_silent_database_fails_the_invocation_and_blames_no_message(self, like):
        self.meets_a_silent_database_after_a_pause(like, concurrency=1)

    @for_each(only=is_async)
    def test_a_silent_database_also_fails_an_invocation_with_several_workers(self, like):
        self.meets_a_silent_database_after_a_pause(like, concurrency=2)

    @for_each(only=is_plain)
    def test_an_outage_between_two_batches_fails_the_invocation(self, function):
        wire = self.wire(function)
        self.assert_back(function, [message()], [], url=wire.url)
        wire.stop()
        function.end_sessions()
        self.assertIn("cannot use its database", str(function.invoke({"Records": [message(), message()]}, url=wire.url)))

    @for_each
    def test_a_message_whose_commit_gets_no_answer_is_booked_once(self, function):
        wire = self.wire(function)
        batches = [[message()], [message() for _ in range(3)]]
        for batch in batches:
            wire.loses_answer_to = b"COMMIT"
            self.assert_back(function, batch, [], url=wire.url)
            self.assertIsNone(wire.loses_answer_to)
        self.assert_booked(function, *batches[0], *batches[1])

    @for_each
    def test_a_next_key_that_is_busy_harms_no_other(self, function):
        first, held, last = message(), message(), message()
        with psycopg.connect(function.database.url) as other:
            other.execute("SELECT lambda_inbox.claim('payments', %s)", [held["messageId"]])
            self.assert_back(function, [first, held, last], [held])
            other.rollback()
        self.assert_booked(function, first, last)
        self.assertEqual((function.report(held)["outcome"], function.warnings()), ("busy", []))
        self.assertNotIn("HAPPENS AGAIN", function.logged())
        self.assert_back(function, [held], [])
        self.assert_booked(function, first, held, last)

    @for_each
    def test_a_next_key_that_is_a_duplicate_harms_no_other(self, function):
        first, second, last = message(), message(), message()
        self.assert_back(function, [first, first, first, second, first, last, last], [])
        self.assert_booked(function, first, second, last)

    @for_each
    def test_a_next_key_that_the_encoding_lacks_harms_no_other(self, function):
        latin = self.start(function, self.new_database(encoding="LATIN1"))
        batch = [message(id=id) for id in ("a", "\u20ac", "b", "\xe4", "c", "'; COMMIT; --\\", "%s $1 :name")]
        for _ in range(2):
            self.assert_back(latin, batch, [batch[1]], options={"key": "/id"})
            self.assert_booked(latin, batch[0], *batch[2:])

    @for_each
    def test_what_commits_of_a_group_is_a_prefix(self, function):
        for does in "fails", "swallows an error", "breaks a deferred constraint":
            function.forget()
            a1, a2, a3, b1, b2 = message(None, "a"), message(does, "a"), message(None, "a"), message(None, "b"), message(None, "b")
            self.assert_back(function, [a1, b1, a2, a3, b2], [a2, a3])
            self.assert_booked(function, a1, b1, b2)
            self.assertEqual(function.report(a3)["outcome"], "not_started")

    @for_each(only=is_async)
    def test_messages_run_at_once_if_the_concurrency_allows_it(self, function):
        batch = [message("meets"), message("meets"), message("fails"), message(), message("swallows an error"), message()]
        self.assert_back(function, batch, [batch[2], batch[4]], options={"concurrency": 2})
        self.assert_booked(function, batch[0], batch[1], batch[3], batch[5])

    @for_each
    def test_it_works_behind_pgbouncer(self, function):
        pooler = PgBouncer(function.database)
        self.addCleanup(pooler.stop)
        good, bad = [message() for _ in range(12)], [message("fails"), message("swallows an error"), message("commits")]
        for _ in range(2):
            self.assert_back(function, good[:6] + bad + good[6:], bad, url=pooler.url)
        self.assert_booked(function, *good)
