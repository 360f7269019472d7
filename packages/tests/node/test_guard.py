"""Node cannot stop a handler. A slow one must not be booked twice, and one that hangs must not take its batch or its pool along."""

import json
import unittest
from concurrent.futures import ThreadPoolExecutor

from support import Consumer, Database, record
from support.waiting import wait_for_transactions

FOR_EVER = 10**6


def message(group=None, **waits):
    return record(json.dumps(waits), group, receives=0)


class Function:
    """Gets a new process if the last has ended, as on Lambda."""

    def __init__(self, database, setup, options, clock, **variables):
        self.clock = clock
        self.start = lambda: Consumer("node", setup, database.url, options, "payments", "slow", variables)
        self.database, self.consumer, self.exits, self.log = database, None, [], ""

    def deliver(self, batch, seconds):
        """Returns the messages that come back."""
        self.consumer = self.consumer or self.start()
        for it in batch:
            it["attributes"]["ApproximateReceiveCount"] = str(int(it["attributes"]["ApproximateReceiveCount"]) + 1)
        answer = self.consumer.invoke({"Records": batch}, seconds, **self.clock)
        if answer is None:
            self.exits.append(self.consumer.process.wait())
            self.stop()
        if answer is None or "error" in answer:
            return batch
        return [it for it in batch if {"itemIdentifier": it["messageId"]} in answer["batchItemFailures"]]

    def booked(self, batch):
        return [self.database.one(f"SELECT count(*) FROM effect WHERE id = '{it['messageId']}'") for it in batch]

    def stop(self):
        if self.consumer:
            self.log += self.consumer.logged()
            self.consumer.stop()
        self.consumer = None


class Guard(unittest.TestCase):
    def test_a_call_that_outlasts_the_timeouts_of_the_server(self):
        """The server keeps the real time, so the function does too."""
        self.check([(self.a_slow_call_is_booked_once, setup, {}, {}) for setup in ("one client", "postgres3 of 1")])

    def test_slow_and_hanging_handlers(self):
        cases = [
            (self.a_handler_that_begins_late_ends_no_other_transaction, "one client", {}, {}),
            (self.handlers_that_share_a_client_run_one_at_a_time, "one client", {"concurrency": 2}, {}),
            (self.a_pool_as_small_as_the_concurrency_is_not_taken_for_one_client, "pool of 2", {"concurrency": 2}, {}),
            (self.finished_messages_are_acknowledged_although_a_handler_keeps_the_pool, "pool of 1", {}, {}),
            (self.the_function_works_after_a_handler_has_kept_the_pool, "createInbox of 1", {}, {"INBOX_CLIENT": "own"}),
        ]
        self.check(cases, still_clock=True, idle=1)

    def check(self, cases, **clock):
        """Runs the cases side by side."""
        database = Database()
        self.addCleanup(database.drop)
        database.connection.execute("CREATE TABLE effect (id text)")
        functions = [Function(database, setup, options, clock, **variables) for _, setup, options, variables in cases]
        with ThreadPoolExecutor(len(cases)) as threads:
            runs = [threads.submit(case[0], function) for case, function in zip(cases, functions)]
        for case, function, run in zip(cases, functions, runs):
            function.stop()
            with self.subTest(f"{case[0].__name__}: {case[1]}"):
                self.assertIsNone(run.exception(), function.log)

    def drain(self, function, batch, seconds):
        """Delivers up to five times. Returns the dead letters."""
        for _ in range(5):
            batch = batch and function.deliver(batch, seconds)
        return batch

    def a_slow_call_is_booked_once(self, function):
        # Its turn would be 1.5 s, and the server would end its transaction a second later.
        batch = [message(during=2700), message(), message()]
        back = function.deliver(batch, 4)
        wait_for_transactions(function.database)
        self.assertEqual(self.drain(function, back, 30), [])
        self.assertEqual(function.booked(batch), [1, 1, 1])
        function.stop()
        self.assertRegex(function.log, r"new Pool\(|postgres@4")

    def a_handler_that_begins_late_ends_no_other_transaction(self, function):
        # The first is stopped after 2 s, and begins while the second would be at work.
        batch = [message(before=2300), message(during=600), message()]
        self.assertEqual(self.drain(function, function.deliver(batch, 5), 30), [])
        self.assertEqual(function.booked(batch), [1, 1, 1])

    def handlers_that_share_a_client_run_one_at_a_time(self, function):
        batch = [message(during=100) for _ in range(4)]
        self.assertEqual(self.drain(function, batch, 30), [])
        self.assertEqual((function.booked(batch), function.exits), ([1, 1, 1, 1], []))

    def a_pool_as_small_as_the_concurrency_is_not_taken_for_one_client(self, function):
        self.assertEqual(function.deliver([message(during=100) for _ in range(4)], 30), [])
        self.assertNotIn("new Pool(", function.consumer.logged())

    def finished_messages_are_acknowledged_although_a_handler_keeps_the_pool(self, function):
        before, bad, after = message(), message(during=FOR_EVER), message()
        back = [before, bad, after]
        for _ in range(5):
            if back != [bad]:
                back = function.deliver(back, 2.5)
        self.assertEqual((back, function.booked([before, after])), ([bad], [1, 1]))
        self.assertLessEqual(set(function.exits), {1}, "an invocation has timed out")

    def the_function_works_after_a_handler_has_kept_the_pool(self, function):
        self.assertEqual(function.deliver([message()], 30), [])
        function.deliver([message(during=FOR_EVER)], 2)
        self.assertEqual(function.deliver([message()], 10), [])
