"""While a failed `once` waits for the running calls of an asynchronous handler, no independent call starts."""

import asyncio
from contextlib import suppress
from functools import partial
from unittest import mock

from python.calling import Calling, raising

from lambda_inbox import NotDone  # isort: skip
from lambda_inbox._core.clients.watch.run import current_run  # isort: skip

CAUGHT = "continued without a call's result.*did not act"


async def until_a_failure_waits():
    while not current_run().calls.failed:
        await asyncio.sleep(0)


class Concurrent(Calling):
    def function(self, client, work, **options):
        """All calls are independent, because no other call starts after a failure at all."""

        def with_independent_calls(context):
            context.once = partial(context.once, independent=True)
            return work(context)

        return super().function(client, with_independent_calls, **options)

    def run_during_failure(self, during, then):
        """Starts a slow call and a refused one. The slow call ends after `during` has started some work, which `then` gets."""

        async def work(context):
            async def slow():
                has_started.set()
                await may_end.wait()
                # Any query that was queued earlier has been answered when this one is.
                for id in "inner 1", "inner 2":
                    await context.once(partial(self.charge, id), id)
                return self.charge("slow")

            has_started = asyncio.Event()
            may_end = asyncio.Event()
            running = asyncio.ensure_future(context.once(slow, "slow"))
            await has_started.wait()
            refused = asyncio.ensure_future(context.once(raising(NotDone()), "refused"))
            later = await during(context)
            may_end.set()
            with self.assertRaisesRegex(RuntimeError, "did not act"):
                await refused
            await running
            await then(later)

        self.assert_ends(self.send(self.function("async connect", work)), "failed", CAUGHT)

    async def start_later_call(self, context):
        await until_a_failure_waits()
        return asyncio.ensure_future(context.once(partial(self.charge, "later"), "later"))

    def test_a_handler_that_cancels_its_tasks_at_the_failure_makes_no_other_call(self):
        async def cancel(later):
            later.cancel()
            with suppress(asyncio.CancelledError):
                await later

        self.run_during_failure(self.start_later_call, cancel)
        self.assertEqual(self.charges, ["inner 1", "inner 2", "slow"])
        self.assertCountEqual(self.stored(), self.charges)

    def test_a_handler_that_continues_makes_the_waiting_call_afterwards(self):
        self.run_during_failure(self.start_later_call, lambda later: later)
        self.assertEqual(self.charges, ["inner 1", "inner 2", "slow", "later"])

    def test_a_call_whose_check_finds_nothing_waits_too(self):
        async def during(context):
            async def check():
                is_checking.set()
                await until_a_failure_waits()
                raise NotDone

            is_checking = asyncio.Event()
            later = asyncio.ensure_future(context.once(partial(self.charge, "later"), "later", check=check, check_after_seconds=0))
            await is_checking.wait()
            await until_a_failure_waits()
            return later

        self.run_call("connect", "later", raising(OSError()))
        self.run_during_failure(during, lambda later: later)
        self.assertEqual(self.charges, ["inner 1", "inner 2", "slow", "later"])

    def test_calls_that_are_queued_for_the_spare_connection_do_not_start(self):
        async def work(context):
            async with asyncio.TaskGroup() as group:
                group.create_task(context.once(raising(OSError()), "failed"))
                for id in range(20):
                    group.create_task(context.once(id=id))

        self.assert_ends(self.send(self.function("async connect", work)), "failed")
        # Only the call whose attempt was being recorded may have started.
        self.assertLessEqual(set(self.stored()), {"failed", "0"})
        self.assertEqual(len(self.charges), len(self.stored()) - 1)

    # With this limit, the test does not depend on how fast the handler cleans up.
    @mock.patch("lambda_inbox._core.postgres.call_order.CLEANUP_SECONDS", 60)
    def test_the_siblings_in_a_gather_start_no_call_while_the_handler_cleans_up(self):
        async def work(context):
            async def pay(id):
                async with limiter:
                    await context.once(partial(self.charge, id) if id else raising(NotDone()), id)

            limiter = asyncio.Semaphore(1)
            try:
                await asyncio.gather(*map(pay, range(5)))
            finally:
                await context.sql("SELECT pg_sleep(0.2)")

        self.assert_ends(self.send(self.function("async connect", work)), "failed", "did not act")
        self.assertEqual((self.charges, self.stored()), ([], {}))

    @mock.patch("lambda_inbox._core.postgres.call_order.CLEANUP_SECONDS", 60)
    def test_the_task_that_caught_the_failure_can_call_again_at_once(self):
        async def work(context):
            with suppress(RuntimeError):
                await context.once(raising(NotDone()))
            await context.once()

        self.assert_ends(self.send(self.function("async connect", work)), "failed", CAUGHT)
        self.assertEqual(self.charges, ["1"])

    def test_a_task_that_keeps_failing_does_not_hold_back_the_call_that_it_waits_for(self):
        async def work(context):
            async def retry():
                while not self.charges:
                    with suppress(RuntimeError):
                        await context.once(raising(NotDone()), "refused")
                    has_failed.set()
                    await asyncio.sleep(0.01)

            async def top_up():
                await has_failed.wait()
                await context.once()

            has_failed = asyncio.Event()
            await asyncio.gather(retry(), top_up())

        self.assert_ends(self.send(self.function("async connect", work)), "failed", CAUGHT)
        self.assertEqual(self.charges, ["1"])

    def test_a_running_call_gets_the_token_that_another_task_requests_during_the_wait(self):
        async def work(context):
            async def log_in():
                await until_a_failure_waits()
                return await context.inbox.once("log in", {}, partial(self.charge, "token"), id="token", independent=True)

            async def pay():
                has_started.set()
                return self.charge(await token)

            async def refuse():
                await has_started.wait()
                await context.once(raising(NotDone()), "refused")

            has_started = asyncio.Event()
            token = asyncio.ensure_future(log_in())
            await asyncio.gather(context.once(pay), refuse())

        self.assert_ends(self.send(self.function("async connect", work)), "failed", "did not act")
        self.assertEqual(self.stored(), {"token": "ch-token", "1": "ch-ch-token"})

    def test_a_handler_that_collects_the_errors_makes_every_call_once(self):
        async def work(context):
            calls = (context.once(partial(self.charge, id) if id % 3 else raising(OSError()), id) for id in range(30))
            await asyncio.gather(*calls, return_exceptions=True)

        self.assert_ends(self.send(self.function("async connect", work)), "failed", "continued without a call's result")
        self.assertCountEqual(self.charges, [id for id in range(30) if id % 3])
