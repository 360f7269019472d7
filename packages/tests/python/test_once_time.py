"""`once` in Python when time runs out: the inbox creates no unknown outcome by itself, and leaves no call to a frozen process."""

import asyncio
import json
import os
import signal
import subprocess
import sys
import threading
from contextlib import suppress
from unittest import mock

from python import still_clock
from python.calling import BOTH_KINDS, Calling, pay
from support import ROOT, TESTS, record
from support.wire import Wire

from lambda_inbox import NotDone  # isort: skip
from lambda_inbox._core.ground.driver import _value  # isort: skip

# The call's thread never ends. The argument says how the handler starts it.
HANGS = """
import asyncio, sys, threading, time, still_clock
from concurrent.futures import ThreadPoolExecutor
from lambda_inbox import create_inbox
from lambda_inbox.connect import connect, connect_async

inbox = create_inbox("payments", connect_async if sys.argv[1] == "to_thread" else connect)
threads = ThreadPoolExecutor()
is_submitted = threading.Event()

def wait_for(future):
    is_submitted.set()
    # The still clock sends its signal only once, and a wait for a lock could miss it.
    while not future.done():
        time.sleep(0.01)

def hang():
    is_submitted.wait()
    still_clock.advance(29.1)
    threading.Event().wait()

async def to_thread(message, tx):
    is_submitted.set()
    await inbox.once("charge", {}, lambda: asyncio.to_thread(hang), id=1)

def call_in_thread(message, tx):
    inbox.once("charge", {}, lambda: wait_for(threads.submit(hang)), id=1)

def once_in_thread(message, tx):
    wait_for(threads.submit(inbox.once, "charge", {}, hang, id=1))

with still_clock.invocation({"seconds": 30, "still_clock": True}) as context:
    print("responded", inbox.handler(globals()[sys.argv[1]])({"Records": [{"messageId": "1", "body": "1"}]}, context), flush=True)
"""


class Time(Calling):
    def slowly(self, context, seconds):
        """A call that takes so long."""

        async def call():
            result = self.charge(context.id)
            await still_clock.sleep_async(seconds)
            return result

        def call_at_once():
            result = self.charge(context.id)
            still_clock.sleep(seconds)
            return result

        return call if context.sleep is still_clock.sleep_async else call_at_once

    @still_clock.standing_still()
    def test_batches_of_slow_calls_leave_no_outcome_unknown(self):
        def test(name, seconds):
            async def work(context):
                await context.write(await context.once(self.slowly(context, seconds)))

            function = self.function(name, work)
            waiting = [str(id) for id in range(6)]
            for receives in range(1, 8):
                if waiting:
                    outcomes = self.send(function, *(record(json.dumps(id), receives=receives) for id in waiting)).outcomes
                    self.assertEqual(set(outcomes) - {"not_started"}, {"processed"})
                    waiting = [id for id, outcome in zip(waiting, outcomes) if outcome != "processed"]
            self.assertEqual((waiting, sorted(self.charges), len(self.effects())), ([], list("012345"), 6))

        # The longer call exceeds the first message's turn.
        for seconds in 7, 25:
            self.for_each(BOTH_KINDS, lambda name, seconds=seconds: test(name, seconds))

    @still_clock.standing_still()
    def test_after_the_first_call_the_server_keeps_a_transaction_open_for_the_whole_invocation(self):
        async def work(context):
            await context.write(await context.once())
            await context.sql(
                "INSERT INTO effect (id) SELECT setting FROM pg_settings WHERE name = 'idle_in_transaction_session_timeout' "
                f"AND '{context.id}' = '2'"
            )

        def test(name):
            function = self.function(name, work)
            self.send(function)
            self.assert_ends(self.send(function, "2", "3"), "processed")
            self.assertEqual(self.effects()[0], "30000")

        self.for_each(BOTH_KINDS, test)

    @still_clock.standing_still()
    def test_no_call_starts_without_twice_the_longest_call_but_a_stored_result_is_returned(self):
        async def work(context):
            await context.once(self.slowly(context, 10))
            self.assertEqual(await context.once(), "ch-1")
            await context.once(id="2")

        def test(name):
            self.assert_ends(self.send(self.function(name, work)), "failed", 'for "2" was not started')
            self.assertEqual((self.charges, self.stored()), (["1"], {"1": "ch-1"}))

        self.for_each(BOTH_KINDS, test)

    @still_clock.standing_still()
    def test_an_attempt_is_deleted_if_recording_it_has_used_up_the_time(self):
        class Slow(list):
            def append(self, request):
                if b".begin_call(" in request:
                    still_clock.advance(0.15)

        async def work(context):
            await _value(context.sleep(28.6))
            await context.once()

        wire = Wire(self.database.url)
        wire.trips = Slow()
        self.addCleanup(wire.stop)

        def test(name):
            self.assert_ends(self.send(self.function(self.client(name, wire.url), work)), "failed", "too little time is left")
            self.assertEqual((self.charges, self.stored()), ([], {}))

        self.for_each(BOTH_KINDS, test)

    @still_clock.standing_still()
    def test_a_silent_spare_connection_is_replaced(self):
        class Silent(Wire):
            def ignore(self, pattern):
                # The relay clears the pattern when it drops a request.
                if not pattern and self.pattern:
                    still_clock.advance(3.1)
                self.pattern = pattern

            pattern = None
            ignores = property(lambda self: self.pattern, ignore)

        wire = Silent(self.database.url)
        self.addCleanup(wire.stop)

        def test(name):
            function = self.function(self.client(name, wire.url), pay)
            for id in "begin_call", "end_call":
                wire.ignores = f".{id}(".encode()
                self.assert_ends(self.send(function, id), "processed")
                self.assertEqual((wire.ignores, self.charges.count(id), self.stored()[id]), (None, 1, f"ch-{id}"))

        self.for_each(BOTH_KINDS, test)

    @still_clock.standing_still()
    def test_a_handler_that_hangs_after_its_call_is_stopped_in_time_and_starts_no_other_call(self):
        async def work(context):
            await context.once()
            with suppress(BaseException):
                await _value(context.sleep(60))
            await context.once(id="late")

        def test(name):
            began = still_clock.now()
            self.assertEqual(self.send(self.function(name, work), "1", "2").outcomes[0], "failed")
            # Its turn is 26 of the handlers' 29 seconds.
            self.assertAlmostEqual(still_clock.now() - began, 26, delta=1)
            self.assertEqual((self.charges, self.stored()), (["1"], {"1": "ch-1"}))

        self.for_each(BOTH_KINDS, test)

    @still_clock.standing_still()
    def test_a_call_that_hangs_is_stopped_when_the_handlers_time_ends(self):
        async def hang():
            still_clock.advance(29.1)
            await asyncio.Event().wait()

        def test(name):
            began = still_clock.now()
            function = self.function(name, lambda context: context.once(hang if "async" in name else self.slowly(context, 60)))
            self.assertEqual((self.send(function, "1", "2").outcomes, self.stored()), (["failed", "not_started"], {"1": None}))
            self.assertAlmostEqual(still_clock.now() - began, 29, delta=0.5)

        self.for_each(BOTH_KINDS, test)

    def test_a_call_outlives_a_cancellation_and_its_result_is_stored(self):
        async def work(context):
            async def charge():
                has_started.set()
                await asyncio.wait([task])
                await asyncio.sleep(0.05)
                return self.charge()

            has_started = asyncio.Event()
            task = asyncio.ensure_future(context.once(charge))
            await has_started.wait()
            task.cancel()
            raise ValueError("a sibling has failed")

        self.assert_ends(self.send(self.function("async connect", work)), "failed", "a sibling")
        self.assertEqual(self.stored(), {"1": "ch-1"})

    def test_a_cancellation_before_the_call_leaves_no_attempt(self):
        async def work(context):
            task = asyncio.ensure_future(context.once())
            for _ in range(3):
                await asyncio.sleep(0)
            task.cancel()
            await asyncio.sleep(0.2)

        self.assert_ends(self.send(self.function("async connect", work)), "failed", "was cancelled")
        self.assertEqual((self.charges, self.stored()), ([], {}))

    def test_the_process_exits_if_a_calls_thread_outlasts_the_invocation(self):
        def test(handler):
            variables = {"DATABASE_URL": self.database.url, "PYTHONPATH": str(ROOT / "packages/python"), "AWS_LAMBDA_FUNCTION_NAME": "f"}
            command = [sys.executable, "-B", "-c", HANGS, handler]
            ended = subprocess.run(
                command, cwd=TESTS / "python", env=os.environ | variables, capture_output=True, text=True, timeout=60, check=False
            )
            self.assertEqual((ended.returncode, self.stored()), (1, {"1": None}), ended)
            self.assertIn("still running and cannot be cancelled", ended.stdout)
            self.assertNotIn("responded", ended.stdout)

        self.for_each(["to_thread", "call_in_thread", "once_in_thread"], test)

    @still_clock.standing_still()
    def test_a_background_thread_of_a_call_with_a_known_outcome_does_not_exit_the_process(self):
        def refuse():
            threading.Thread(target=has_ended.wait).start()
            raise NotDone

        async def work(context):
            with suppress(RuntimeError):
                await context.once(refuse)

        has_ended = threading.Event()
        self.addCleanup(has_ended.set)
        function = self.function("connect", work)
        # A wait for the thread would use up the invocation's time.
        with mock.patch("time.sleep", still_clock.advance), mock.patch("lambda_inbox._core.postgres.calls.end_process") as end_process:
            self.assert_ends(self.send(function), "failed", "did not act")
        end_process.assert_not_called()

    def test_a_stop_at_any_point_repeats_no_call_and_loses_an_outcome_only_around_the_call(self):
        """Python handles a signal when a function begins, and when a call into C returns."""
        points = []

        def stop_at_new_point(frame, event, _):
            point = (frame.f_code, frame.f_lasti, frame.f_back.f_lasti)
            is_ours = frame.f_code.co_filename.endswith(
                ("postgres/once.py", "postgres/call_arguments.py", "postgres/call_order.py", "postgres/calls.py")
            )
            if event in ("call", "c_return") and is_ours and point not in points:
                points.append(point)
                sys.setprofile(None)
                signal.getsignal(signal.SIGALRM)(signal.SIGALRM, frame)

        async def work(context):
            sys.setprofile(stop_at_new_point)
            try:
                await context.once()
            finally:
                sys.setprofile(None)

        client = self.client("psycopg")
        stopped = self.function(client, work)
        undisturbed = self.function(client, pay)
        unknown_at = set()
        while self.send(stopped, id := str(len(points))) and id != str(len(points)):
            if self.send(undisturbed, id).outcomes == ["processed"]:
                self.assertEqual(self.charges.count(id), 1)
            else:
                unknown_at.add(points[-1][0].co_name)
        self.assertGreater(len(points), 30)
        self.assertLessEqual(unknown_at, {"_call"})
