"""A retry reaches the calls that its message has made, before it starts a new call or commits."""

import asyncio
import json
import re
from contextlib import suppress
from functools import partial

from python.calling import BOTH_KINDS, Calling, raising
from support import is_chosen, record
from support.clients import PYTHON

from lambda_inbox import NotDone  # isort: skip

SKIPPED = 'has not reached the earlier call "refund".*calls accept.*new calls.*independent.*IDs from the body'


class Retries(Calling):
    def attempt(self, client, steps, fails=False, receives=1, **options):
        """Sends return r-1 with a new MessageId, as a resend or a redrive does. `steps` is a list of calls, or an `async def`."""

        async def work(context):
            async def refund(id=None, cents=500, call=None, **more):
                more |= {"id": id} if id else {}
                result = context.inbox.once("refund", {"cents": cents}, call or partial(self.charge, id or cents), **more)
                return await result if asyncio.iscoroutine(result) else result

            if callable(steps):
                await steps(refund, context)
            for step in [] if callable(steps) else steps:
                await refund(**step)
            if fails:
                raise OSError("a later step")

        message = record(json.dumps({"id": "r-1"}))
        message.setdefault("attributes", {})["ApproximateReceiveCount"] = str(receives)
        return self.send(self.function(client, work, key="/id", **options), message)

    def blocking(self):
        return self.sql("SELECT id, reason FROM lambda_inbox.blocking_calls()").fetchall()

    def accept(self, seen):
        self.sql("SELECT lambda_inbox.accept_call('{}')".format(re.search(r"calls accept ([\w-]+)", seen.reason)[1]))

    def test_with_each_kind_of_client_an_early_return_fails_until_an_operator_accepts_it(self):
        def test(name):
            client = self.client(name)
            self.assert_ends(self.attempt(client, [{"id": "a"}], fails=True), "failed", "a later step")
            seen = self.attempt(client, [])
            self.assert_ends(seen, "failed", SKIPPED)
            self.assertEqual(self.blocking(), [("a", "skipped")])
            self.accept(seen)
            self.assert_ends(self.attempt(client, []), "processed")

        # The two that are left out need another version of SQLAlchemy than this process has.
        self.for_each([name for name in PYTHON if is_chosen("python", name) and name not in ("sqlalchemy 1.4", "sqlmodel")], test)

    def test_at_each_isolation_level_a_retry_needs_all_of_its_calls(self):
        def test(level):
            attempt = partial(self.attempt, "connect", isolation_level=level)
            attempt([{}, {"id": "a", "cents": 1}], fails=True)
            for steps in [], [{}], [{"id": "a", "cents": 1}], [{}, {"id": "b"}, {"id": "a", "cents": 1}]:
                self.assert_ends(attempt(steps), "failed", SKIPPED)
            self.assert_ends(attempt([{"id": "a", "cents": 1}, {}, {"id": "b"}]), "processed")
            self.assertEqual((self.charges, self.blocking()), ([500, "a", "b"], []))

        self.for_each(["read committed", "repeatable read", "serializable"], test)

    def test_a_call_that_was_not_done_need_not_be_reached(self):
        self.attempt("connect", [{"id": "a", "call": raising(NotDone())}])
        self.assert_ends(self.attempt("connect", [{"id": "b"}]), "processed")

    def test_a_new_call_waits_for_a_slow_concurrent_task_to_reach_the_earlier_one(self):
        async def steps(refund, context):
            async def late():
                # The header shows that the new call has been held back.
                while not self.sql("SELECT FROM lambda_inbox.inbox_call WHERE (name, result) = ('', '1')").rowcount:
                    await asyncio.sleep(0)
                await asyncio.sleep(1.2)
                self.assertEqual(self.charges, ["a"])
                await refund("a")

            await asyncio.gather(refund("b"), late())

        self.attempt("connect", [{"id": "a"}], fails=True)
        self.assert_ends(self.attempt("async connect", steps, receives=5), "processed")
        self.assertEqual(self.charges, ["a", "b"])

    def test_independent_calls_may_be_skipped_or_reordered_and_outlive_a_refusal(self):
        async def steps(refund, context):
            for id, call in ("a", None), ("b", raising(NotDone())), ("c", None):
                with suppress(RuntimeError):
                    await refund(id, call=call, independent=True)
            await refund("dependent")

        def test(name):
            self.assert_ends(self.attempt(name, steps), "failed", "did not act")
            self.assert_ends(self.attempt(name, [{"id": id, "independent": True} for id in "bc"]), "processed")
            self.assertEqual(self.charges, ["a", "c", "b"])

        self.for_each(BOTH_KINDS, test)

    def test_an_independent_call_waits_for_a_slow_task_whose_call_was_marked_as_skipped(self):
        async def steps(refund, context):
            async def late():
                await asyncio.sleep(0.2)
                await refund("a")

            await asyncio.gather(refund("b", independent=True), late())

        self.attempt("connect", [{"id": "a"}], fails=True)
        self.assert_ends(self.attempt("connect", []), "failed", SKIPPED)
        self.assert_ends(self.attempt("async connect", steps, receives=4), "processed")
        self.assertEqual(self.charges, ["a", "b"])

    def test_many_independent_calls_behind_a_skipped_one_still_report_it(self):
        async def steps(refund, context):
            for recipient in range(100):
                with suppress(RuntimeError):
                    await refund(f"to-{recipient}", independent=True)

        self.attempt("connect", [{"id": "a"}], fails=True)
        self.attempt("connect", [])
        self.assert_ends(self.attempt("connect", steps, receives=2), "failed", SKIPPED)

    def test_a_nested_call_is_skipped_with_its_outer_call(self):
        async def steps(refund, context):
            await refund("outer", call=partial(refund, "inner"))

        self.attempt("async connect", steps, fails=True)
        self.assert_ends(self.attempt("async connect", steps), "processed")
        self.assertEqual(self.charges, ["inner"])

    def test_calls_that_gain_ids_use_the_record_of_the_first(self):
        self.assert_ends(self.attempt("connect", [{}, {}]), "failed", "give each call an id from the body")
        with_ids = [{"id": "a"}, {"id": "b"}, {"id": "a"}]
        self.attempt("connect", with_ids, fails=True)
        self.assert_ends(self.attempt("connect", with_ids), "processed")
        self.assertEqual(self.charges, [500, "b"])

    def test_no_call_starts_after_the_transaction_has_ended(self):
        async def steps(refund, context):
            database = "(SELECT oid FROM pg_database WHERE datname = current_database())"
            holds_key = f"relation = 'lambda_inbox.inbox'::regclass AND database = {database}"
            self.sql(f"SELECT pg_terminate_backend(pid, 5000) FROM pg_locks WHERE {holds_key}")
            await refund("a")

        def test(name):
            self.assert_ends(self.attempt(name, steps), "failed", "transaction has ended")
            self.assertEqual((self.charges, self.stored()), ([], {}))

        self.for_each(["connect", "asyncpg"], test)
