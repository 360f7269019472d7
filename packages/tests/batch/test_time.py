"""What happens on Postgres if an invocation runs out of time, in both languages and both forms.

All tests but one run on the still clock."""

import json
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor

from support import Consumer, Database, record
from support.events import kinesis

FORMS = [(language, form) for language in ("node", "python") for form in ("createInbox", "exactlyOnce")]

# A function's timeout in seconds, of which the handlers get all but one.
SHORT, LONG = 2, 4


def slow(timeout):
    """A body whose handler needs more than half of the time."""
    return json.dumps({"takes": 0.6 * (timeout - 1)})


def ids(*records):
    return [it["messageId"] for it in records]


def at_receive(count, *records):
    return [it | {"attributes": it["attributes"] | {"ApproximateReceiveCount": str(count)}} for it in records]


class Lambda:
    """Runs timed.js or timed.py. If the process ends, for example at its timeout, the next invocation starts another."""

    def __init__(self, package, url, pool=3, **options):
        self.arguments, self.pool = (*package, url, options), pool
        self.start()

    def start(self):
        self.consumer = Consumer(*self.arguments, function="payments", program="timed", variables={"POOL": str(self.pool)})

    def invoke(self, event, seconds):
        """Returns None if the process has ended."""
        if not self.consumer:
            self.start()
        # The time between two deliveries lets a handler finish that Node could not stop.
        answer = self.consumer.invoke(event, seconds, still_clock=True, idle=seconds)
        if answer is None:
            self.stop()
        return answer

    def deliver(self, records, seconds):
        """Returns the ids that go back to the queue."""
        answer = self.invoke({"Records": records}, seconds) or {}
        return [it["itemIdentifier"] for it in answer["batchItemFailures"]] if "batchItemFailures" in answer else ids(*records)

    def dead_letters(self, records, receives, seconds, bad=None):
        """Delivers what comes back in one batch, as a quiet queue does. Returns the ids of the good messages that are left."""
        for count in range(1, receives + 1):
            if records not in ([], [bad]):
                back = self.deliver(at_receive(count, *records), seconds)
                records = [it for it in records if it["messageId"] in back]
        return ids(*(it for it in records if it is not bad))

    def stop(self):
        if self.consumer:
            self.consumer.stop()
        self.consumer = None


class Time(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database()
        cls.addClassCleanup(cls.database.drop)
        cls.database.connection.execute("CREATE TABLE effect (id text)")

    def start(self, package, **options):
        function = Lambda(package, self.database.url, **options)
        self.addCleanup(function.stop)
        return function

    def each(self, *checks):
        """Runs each check with each form."""
        cases = [(check, package) for check in checks for package in FORMS]
        with ThreadPoolExecutor(len(FORMS)) as pool:
            for name, result in [((check.__name__, *package), pool.submit(check, package)) for check, package in cases]:
                with self.subTest(name):
                    result.result()

    def booked(self, names):
        return [id for (id,) in self.database.connection.execute("SELECT id FROM effect WHERE id = ANY(%s)", [names])]

    def test_no_good_message_is_given_up_if_time_runs_out(self):
        self.each(self.slow_group, self.slow_queue, self.slow_stream, self.blocker, self.pool_of_one)

    def slow_group(self, package):
        group = [record(slow(LONG), "a") for _ in range(3)]
        self.assertEqual(self.start(package).dead_letters(group, receives=5, seconds=LONG), [])
        self.assertCountEqual(self.booked(ids(*group)), ids(*group))

    def slow_queue(self, package):
        batch = [record(slow(SHORT)) for _ in range(3)]
        self.assertEqual(self.start(package).dead_letters(batch, receives=21, seconds=SHORT), [])
        self.assertCountEqual(self.booked(ids(*batch)), ids(*batch))

    def slow_stream(self, package):
        function, names = self.start(package), [str(uuid.uuid4()) for _ in range(2)]
        event = kinesis(*((name, name, slow(SHORT)) for name in names))
        self.assertTrue(any(function.invoke(event, SHORT) == {"batchItemFailures": []} for _ in range(21)))
        # A parked record would have no effect.
        self.assertCountEqual(self.booked(names), names)

    def blocker(self, package):
        self.among_nine(self.start(package), record('{"blocks": true}'))

    def pool_of_one(self, package):
        self.among_nine(self.start(package, pool=1), record('{"takes": 60}'))

    def among_nine(self, function, bad):
        good = [record("{}") for _ in range(9)]
        self.assertEqual(function.dead_letters([*good[:4], bad, *good[4:]], receives=5, seconds=LONG, bad=bad), [])
        self.assertCountEqual(self.booked(ids(bad, *good)), ids(*good))

    def test_on_the_real_clock_a_handler_that_hangs_is_stopped_and_the_next_messages_commit(self):
        def check(package):
            consumer = self.start(package).consumer
            self.assertEqual(consumer.deliver([record("{}")]), [], consumer.logged())
            stuck, good = record('{"takes": 600}'), [record("{}") for _ in range(5)]
            # The first is stopped after 5.5 s, which leaves as much for the others.
            back = consumer.deliver([stuck, *good], seconds=12)
            self.assertEqual(back, ids(stuck), consumer.logged())
            self.assertRegex(consumer.logged(), "stopped after")
            self.assertCountEqual(self.booked(ids(stuck, *good)), ids(*good))

        self.each(check)

    def test_only_a_finished_message_at_its_third_receive_holds_others(self):
        def check(package):
            function = self.start(package, attribute="ref", mismatch="skip")

            def new(receives):
                return record("{}", attributes={"ref": str(uuid.uuid4())}, receives=receives)

            done = new(1)
            self.assertEqual(function.deliver([done], seconds=30), [])
            # A producer's copy, a lost response, and a mismatch.
            for known in at_receive(1, done) + at_receive(2, done) + at_receive(3, done | {"body": json.dumps({"other": 1})}):
                self.assertEqual(function.deliver([known, new(2), new(4)], seconds=30), [])
            self.assertNotIn("acknowledged first", function.consumer.logged())

            first, again = new(1), new(2)
            self.assertEqual(function.deliver([*at_receive(3, done), again, first], seconds=30), ids(again))
            self.assertEqual(self.booked(ids(again, first)), ids(first))
            self.assertIn("acknowledged first", function.consumer.logged())

        self.each(check)
