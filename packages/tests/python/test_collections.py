"""An asynchronous handler's outcome does not depend on when the garbage collector runs, or in which thread."""

import asyncio
import gc
import sys
import threading
import warnings
from contextlib import ExitStack, contextmanager
from unittest.mock import patch

from python.test_python import BOOKED, Case, Effect, create_inbox

FORGOTTEN = ("failed", "BoundaryViolation: a call to credit has never run: write `await` before it", False)


async def credit(tx, id):
    tx.add(Effect(id=id))


class Garbage:
    """It refers to itself, so the next collection calls `finalizer`."""

    def __init__(self, finalizer):
        self.finalizer, self.cycle = finalizer, self

    def __del__(self):
        self.finalizer()


@contextmanager
def before_each_instruction(action):
    """Calls `action` once before each instruction of the code that notes a handler's tasks and coroutines."""
    seen = set()

    def trace(frame, event, _):
        if event == "opcode" and (instruction := (frame.f_code, frame.f_lasti)) not in seen:
            seen.add(instruction)
            action()
        frame.f_trace_opcodes = True
        return trace if frame.f_globals.get("__name__") == "lambda_inbox._core.ground.tasks" else None

    # Python 3.12 only reports instructions if a frame has asked for them before tracing starts.
    sys._getframe().f_trace_opcodes = True
    sys.settrace(trace)
    try:
        yield
    finally:
        sys.settrace(None)


class Collections(Case):
    def setUp(self):
        caught = warnings.catch_warnings()
        caught.__enter__()
        self.addCleanup(caught.__exit__, None, None, None)
        warnings.simplefilter("ignore", RuntimeWarning)

    def test_a_forgotten_await_fails_its_message_if_a_collection_interrupts_the_check(self):
        @create_inbox("payments", self.async_engine()).handler
        async def function(message, tx):
            with before_each_instruction(lambda: gc.collect(0)):
                credit(tx, message.id)

        self.assertEqual(self.deliver(function, ""), [FORGOTTEN])

    def test_a_forgotten_await_fails_its_message_while_another_thread_collects(self):
        is_collecting, may_finish = threading.Event(), threading.Event()

        def pause():
            is_collecting.set()
            may_finish.wait(60)

        def collect():
            Garbage(pause)
            gc.collect()

        @create_inbox("payments", self.async_engine()).handler
        async def function(message, tx):
            thread = threading.Thread(target=collect)
            thread.start()
            self.assertTrue(is_collecting.wait(60))
            credit(tx, message.id)
            may_finish.set()
            thread.join()

        # Otherwise the handler's own thread might collect the garbage.
        gc.disable()
        self.addCleanup(gc.enable)
        self.assertEqual(self.deliver(function, ""), [FORGOTTEN])

    def test_a_collection_may_interrupt_the_first_check_in_a_thread(self):
        def forget_an_await():
            with before_each_instruction(collect_during_set_up):
                credit(None, "")

        def collect_during_set_up():
            # An earlier collection would set up the thread's state itself.
            if sys._getframe(2).f_code.co_name == "__init__":
                gc.collect(0)

        @create_inbox("payments", self.async_engine()).handler
        async def function(message, tx):
            await credit(tx, message.id)

        # The first asynchronous handler installs the check.
        self.assertEqual(self.deliver(function, ""), [BOOKED])
        gc.disable()
        self.addCleanup(gc.enable)
        ignored = []
        with patch.object(sys, "unraisablehook", lambda error: ignored.append(error.exc_value)):
            thread = threading.Thread(target=forget_an_await)
            thread.start()
            thread.join()
        self.assertEqual(ignored, [])

    def test_a_finalizer_that_starts_a_task_fails_no_message(self):
        """Some HTTP clients close their connections in this way."""
        closing = []

        def collect_a_client():
            Garbage(lambda: closing.append(asyncio.ensure_future(asyncio.sleep(0))))
            gc.collect(0)

        @create_inbox("payments", self.async_engine()).handler
        async def function(message, tx):
            await credit(tx, message.id)
            stack.enter_context(before_each_instruction(collect_a_client))

        with ExitStack() as stack:
            self.assertEqual(self.deliver(function, ""), [BOOKED])
        self.assertTrue(closing)
