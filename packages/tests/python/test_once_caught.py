"""Every error of `once` fails its message, even if the handler catches it."""

import asyncio
from contextlib import suppress
from functools import partial

from python.calling import BOTH_KINDS, Calling, raising

from lambda_inbox import NotDone, Permanent  # isort: skip


async def best_effort(context, instead=None):
    try:
        await context.once()
    except (RuntimeError, Permanent):
        if instead:
            raise instead from None
    await context.write("row")


class Caught(Calling):
    def test_no_call_starts_after_a_caught_error(self):
        async def work(context, error):
            with suppress(Exception):
                await context.once(raising(error))
            for options in {}, {"id": "fallback"}, {"id": "fallback", "independent": True}:
                with self.assertRaisesRegex(RuntimeError, "was not made.*inside one call"):
                    await context.once(**options)

        def test(case):
            name, error = case
            self.assert_ends(self.send(self.function(name, partial(work, error=error))), "failed", "continued without a call's result")
            self.assertEqual(self.charges, [])

        self.for_each([(name, error) for name in BOTH_KINDS for error in (NotDone(), OSError())], test)

    def test_a_refusal_may_become_a_permanent_error(self):
        async def work(context):
            try:
                await context.once(raising(NotDone()))
            except RuntimeError:
                raise Permanent("no such card") from None

        self.assert_ends(self.send(self.function("connect", work)), "poison", "no such card")

    def test_a_message_does_not_commit_while_its_call_may_have_acted(self):
        async def work(context, **options):
            with suppress(Exception):
                await context.once(raising(OSError("reset")), **options)
            await context.write("unpaid")

        def test(name):
            for options, cause in ({}, "reset"), ({}, "inboxctl calls done"), ({"check": raising(OSError("status 503"))}, "status 503"):
                self.assert_ends(self.send(self.function(name, partial(work, **options))), "failed", f"inside one call.*{cause}")
                self.age_attempts()
            self.assertEqual(self.effects(), [])

        self.for_each(BOTH_KINDS, test)

    def test_a_message_does_not_commit_after_its_call_was_cancelled(self):
        async def work(context):
            async def call():
                task.cancel()

            task = asyncio.create_task(context.once(call))
            await asyncio.wait([task])

        self.assert_ends(self.send(self.function("async connect", work)), "failed", "was cancelled")

    def test_an_attempt_that_may_be_running_retries_the_message_whatever_the_handler_makes_of_the_error(self):
        def test(name):
            self.run_call(name, "1", raising(OSError()))
            for instead, reason in (None, "may be running"), (Permanent("bad address"), "may be running"), (OSError("its own"), "its own"):
                self.assert_ends(self.send(self.function(name, partial(best_effort, instead=instead))), "failed", reason)
            self.assertEqual(self.effects(), [])

        self.for_each(BOTH_KINDS, test)

    def test_no_fallback_is_called_for_a_postponed_call(self):
        async def work(context):
            await best_effort(context)
            await context.once(id="fallback")

        self.run_call("connect", "1", raising(OSError()))
        self.assert_ends(self.send(self.function("connect", work)), "failed", "may be running")
        self.assertEqual(self.charges, [])

    def test_a_missing_connection_retries_the_message(self):
        self.assert_ends(self.send(self.function(self.client("psycopg", size=1), best_effort)), "failed", "needs a spare connection")
