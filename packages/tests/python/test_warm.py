"""A warm function stays healthy: it frees failed batches, and neither hangs nor loses an exception after a signal."""

import asyncio
import gc
import sys
import weakref
from functools import partial
from unittest import mock

import psycopg
from python.existing import Existing, create_inbox, put
from support import record

from lambda_inbox import Permanent, exactly_once  # isort: skip


class Body(str):
    """A string that allows weak references."""

    __slots__ = ("__weakref__",)


class Warm(Existing):
    def asynchronous(self, handler):
        return create_inbox("payments", partial(psycopg.AsyncConnection.connect, self.database.url)).handler(handler)

    def failing_functions(self, error):
        def fail(*_):
            raise error("the invoice has no customer")

        async def fail_later(message, tx):
            fail()

        def claim_and_fail(record, claim):
            with connection.transaction():
                claim(connection)
                fail()

        connection = self.connecting()()
        connection.autocommit = True
        return {
            "synchronous": create_inbox("payments", self.connecting()).handler(fail),
            "asynchronous": self.asynchronous(fail_later),
            "exactly_once": exactly_once("payments", connection)(claim_and_fail),
        }

    def test_batches_with_a_failure_are_freed(self):
        for error in LookupError, Permanent:
            for name, function in self.failing_functions(error).items():
                with self.subTest(name, error=error), mock.patch("sys.stdout"), mock.patch("sys.stderr"):
                    bodies = weakref.WeakSet()
                    for number in range(16):
                        bodies.add(body := Body(number))
                        self.assertEqual(len(function({"Records": [record(body)]}, None)["batchItemFailures"]), 1)
                    self.assertLessEqual(len(bodies), 7)

    def test_an_invocation_ends_if_an_alarm_drops_the_callback_that_would_resume_it(self):
        def interrupt(handle):
            """Raises as a signal handler would, after the loop has taken the invocation's second step from its queue."""
            steps.append(getattr(handle._callback, "__self__", None))
            if steps[-1] is steps[0] and steps.count(steps[0]) == 2:
                # If the invocation hangs, this ends it with a RuntimeError.
                self.addCleanup(handle._loop.call_later(20, handle._loop.stop).cancel)
                raise InterruptedError
            run_callback(handle)

        async def handler(message, tx):
            await tx.execute(put(message.body))

        steps = []
        run_callback = asyncio.Handle._run
        function = self.asynchronous(handler)
        message = record('"a"')
        with mock.patch.object(asyncio.Handle, "_run", interrupt), self.assertRaises(InterruptedError):
            function({"Records": [message]}, None)
        self.assert_stored(self.send(function, message, seconds=60), "a")

    def test_a_garbage_collection_runs_no_python_code_that_could_swallow_a_stop(self):
        async def handler(message, tx):
            await tx.execute(put("a"))

        self.assert_stored(self.send(self.asynchronous(handler)), "a")
        gc.collect()
        calls = []
        sys.setprofile(lambda frame, event, _: calls.append(frame.f_code.co_name) if event == "call" else None)
        gc.collect(0)
        sys.setprofile(None)
        self.assertEqual(calls, [])
