"""What a failure does on the sources other than SQS, and consumers of a stream that are killed."""

import random
import threading

import psycopg
from support import PgBouncer
from support.clients import is_repeated_with
from support.events import PLAIN, WAKE_UP, WithJournal, activemq, encode, kafka, kinesis, packed, rabbitmq

NODE = ["pg", "postgres", "prisma", "knex", "drizzle", "typeorm", "sequelize"]
PYTHON = ["psycopg", "psycopg2", "sqlalchemy", "django", "asyncpg"]
BATCH = kinesis(("a1", "a", "?"), ("a2", "a", "?"), ("b1", "b", "?"), ("a3", "a", "?"))


class EveryClient(WithJournal):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        # It refuses one key with a data exception, as a database does if its encoding lacks a character.
        cls.sql("ALTER TABLE lambda_inbox.inbox ADD CHECK (message_id <> 'unstorable' OR message_id::int > 0)")

    def check(self, consumer):
        self.setUp()
        self.refuse("a2")
        for failures in 1, 2:
            self.fails(consumer, BATCH)
            self.assertEqual((self.booked(), self.rows()), (["a1", "b1"], [("a2", "failing", failures)]), consumer.logged())
        for _ in range(2):
            self.succeeds(consumer, BATCH)
            self.assertEqual((self.booked(), self.rows()), (["a1", "b1", "a3"], [("a2", "parked", 3)]))
        self.assertIn("the card was declined", self.rows("reason")[0][0])
        self.assertIn("record parked", consumer.logged())
        self.make_due()
        self.succeeds(consumer, WAKE_UP)
        self.assertEqual(self.rows(), [("a2", "parked", 4)])
        self.refuse()
        self.make_due()
        self.succeeds(consumer, kinesis(("c1", "c", "")))
        self.assertEqual((self.booked()[3:], self.rows()), (["c1", "a2"], []))

        # Another delivery says nothing about a record. A key that the database refuses can never succeed.
        with psycopg.connect(self.database.url) as other:
            other.execute("SELECT lambda_inbox.claim('payments', 'held', 'rabbitmq')")
            self.fails(consumer, rabbitmq(({"messageId": "held"}, ""), ({"messageId": "unstorable"}, "")))
            other.rollback()
        self.assertEqual(self.rows(), [("unstorable", "parked", 1)])
        self.succeeds(consumer, rabbitmq(({"messageId": 600 * "x"}, "")))
        self.assertEqual(self.rows()[1:], [(512 * "x", "parked", 1)])

    def test_a_record_that_goes_on_failing_holds_up_its_group_until_it_is_parked_and_can_run_again(self):
        for language, clients in ("node", NODE), ("python", PYTHON):
            for client in filter(is_repeated_with, clients):
                with self.subTest(client):
                    self.check(self.start(language, client, patience="0"))

    def test_the_same_holds_behind_pgbouncer(self):
        pooler = PgBouncer(self.database)
        self.addCleanup(pooler.stop)
        for package in PLAIN:
            with self.subTest(package):
                self.check(self.start(*package, patience="0", url=pooler.url))


class Rules(WithJournal):
    def each(self, check):
        for package in PLAIN:
            with self.subTest(package):
                self.setUp()
                check(self.start(*package))

    def test_a_record_is_not_parked_before_its_time_and_its_row_goes_if_it_commits(self):
        def check(consumer):
            self.refuse("a1")
            for _ in range(4):
                self.fails(consumer, BATCH)
            self.refuse()
            self.succeeds(consumer, BATCH)
            self.assertEqual((self.booked(), self.rows()), (["b1", "a1", "a2", "a3"], []))
            self.assertEqual(self.journal()[1]["attributes"]["ApproximateReceiveCount"], "5")

        self.each(check)

    def test_a_wrong_clock_reserves_no_record_for_longer_than_a_function_can_run(self):
        self.sql("ALTER TABLE lambda_inbox.inbox_parked ADD CONSTRAINT soon CHECK (running_until < now() + interval '31 minutes')")
        self.addCleanup(self.sql, "ALTER TABLE lambda_inbox.inbox_parked DROP CONSTRAINT soon")
        self.each(lambda consumer: self.books_a_due_record(consumer, 2 * 86400))

    def test_a_function_of_90_minutes_keeps_its_records_to_its_end(self):
        self.sql("ALTER TABLE lambda_inbox.inbox_parked ADD CONSTRAINT late CHECK (running_until > now() + interval '89 minutes')")
        self.addCleanup(self.sql, "ALTER TABLE lambda_inbox.inbox_parked DROP CONSTRAINT late")
        clock_behind = 30
        self.each(lambda consumer: self.books_a_due_record(consumer, 5400 + clock_behind))

    def books_a_due_record(self, consumer, seconds):
        self.refuse("a1")
        self.fails(consumer, kinesis(("a1", "a", "")))
        self.refuse()
        self.sql("UPDATE lambda_inbox.inbox_parked SET status = 'due'")
        consumer.invoke(WAKE_UP, seconds=seconds)
        self.assertEqual(self.booked(), ["a1"])

    def test_a_record_is_stored_before_a_broker_gives_the_batch_up(self):
        def check(consumer):
            self.refuse("m1")
            for event in activemq("m1"), rabbitmq(({"messageId": "m1", "headers": {"x-delivery-count": 1}}, "")):
                self.fails(consumer, event)
                self.fails(consumer, event)
                self.succeeds(consumer, event)
                self.assertEqual(self.rows(), [("m1", "stored", 3)])
                self.sql("DELETE FROM lambda_inbox.inbox_parked")

        self.each(check)

    def test_only_a_shard_that_is_far_behind_by_the_clock_of_aws_does_not_wait(self):
        late = kinesis(("a1", "a", ""))
        late["Records"][0]["kinesis"]["approximateArrivalTimestamp"] -= 21 * 3600
        bridged = kafka({"timestamp": 5000, "headers": [{"x-delivery-count": [49]}]})

        def check(consumer):
            self.refuse("a1", "2:0:5000")
            for _ in range(2):
                self.fails(consumer, late)
            self.succeeds(consumer, late)
            for _ in range(4):
                self.fails(consumer, bridged)
            self.assertEqual(sorted(self.rows()), [("2:0:5000", "failing", 4), ("a1", "stored", 3)])

        self.each(check)

    def test_a_record_that_can_never_succeed_is_parked_at_once_unless_its_group_waits(self):
        event = kinesis(("a1", "a", ""), ("a2", "a", "permanent"), ("b1", "b", b"\xff read as text"), ("b2", "b", ""), ("b\0", "b", ""))
        event["Records"][3]["kinesis"]["data"] = "no base64"

        def check(consumer):
            self.refuse("a1")
            self.fails(consumer, event)
            self.assertEqual([id for id, status, _ in self.rows() if status == "parked"], ["b1", "b2", "b\\000"])
            self.refuse()
            self.succeeds(consumer, event)
            self.assertEqual((self.booked(), self.rows()[-1]), (["a1"], ("a2", "parked", 1)))

        self.each(check)

    def test_messages_without_an_id_are_parked_once_each_and_can_run_with_another_key(self):
        nameless = [({"messageId": id, "headers": {"ref": n}}, "same") for n, id in enumerate([None, 32 * "0"])]
        event = rabbitmq(*nameless, ({"messageId": "m1"}, ""))
        for package, other in PLAIN, PLAIN[::-1]:
            with self.subTest(package):
                self.setUp()
                consumer = self.start(*package)
                self.refuse("m1")
                self.fails(consumer, event)
                self.refuse()
                self.succeeds(consumer, event)
                self.assertEqual(self.rows(), 2 * [(None, "parked", 1)])
                self.make_due()
                self.succeeds(self.start(*other, {"attribute": "ref"}), WAKE_UP)
                self.assertEqual((len(self.booked()), self.rows()), (3, []))

    def test_a_retry_that_fails_is_not_overtaken_if_that_is_switched_off(self):
        self.succeeds(self.start(*PLAIN[0]), kinesis(("a1", "a", "permanent")))
        self.make_due()
        for package in PLAIN:
            self.succeeds(self.start(*package, overtake="off"), kinesis(*((f"{package[0]}{n}", "a", "") for n in range(510))))
        ids = ["a1", *(f"{language}{n}" for language, _ in PLAIN for n in range(510))]
        self.assertEqual((self.booked(), self.rows("message_id, status")), ([], [(id, "stored") for id in ids]))

    def test_a_handler_that_hangs_has_failed_and_lack_of_time_is_no_failure(self):
        def check(consumer):
            self.fails(consumer, BATCH, seconds=0.5, still_clock=True)
            self.assertEqual((self.booked(), self.rows()), ([], []))
            self.fails(consumer, kinesis(("a1", "a", "hangs"), ("a2", "a", "")), still_clock=True)
            self.assertEqual((self.booked(), self.rows()), ([], [("a1", "failing", 1)]))

        self.each(check)

    def test_a_record_is_not_let_go_if_its_row_has_not_committed(self):
        consumer = self.start("python", "careless psycopg")
        self.fails(consumer, kinesis(("a1", "a", "permanent")))
        self.assertIn("is autocommit missing?", consumer.logged())
        self.assertEqual(self.rows(), [])

    def test_without_the_table_the_error_names_the_fix(self):
        self.sql("ALTER TABLE lambda_inbox.inbox_parked RENAME TO elsewhere")
        self.addCleanup(self.sql, "ALTER TABLE lambda_inbox.elsewhere RENAME TO inbox_parked")
        for package in PLAIN:
            self.fails(self.start(*package), kafka({}), "needs the table inbox_parked; run the migrations")
        self.assertEqual(self.booked(), [])


class Deaths(WithJournal):
    """Each delivery has a new process, as after a death on Lambda."""

    def deaths(self, package, event, most, patience="0", still_clock=False):
        for deaths in range(most):
            consumer = self.start(*package, {"concurrency": 3} if package[1] in ("pg", "asyncpg") else {}, patience, function="orders")
            if (answer := consumer.invoke(event, still_clock=still_clock)) is not None:
                self.assertEqual(answer, {"batchItemFailures": []}, consumer.logged())
                return deaths, consumer
        return most, None

    def test_a_record_that_ends_the_process_is_parked_and_its_neighbours_are_not(self):
        def check(package, other):
            batch = kinesis(("a1", "a", ""), ("b1", "b", "exits"), ("a2", "a", ""), ("b2", "b", ""), ("c1", "c", ""))
            deaths, consumer = self.deaths(package, batch, 6)
            self.assertEqual((deaths, self.rows("message_id, status")), (4, [("b1", "parked")]))
            self.assertEqual(sorted(self.booked()), ["a1", "a2", "b2", "c1"])
            self.assertIn("has started alone and has not ended", consumer.logged())
            # The other language finds the row too, and does not run the record.
            self.succeeds(self.start(*other), batch)
            self.assertEqual((len(self.booked()), self.rows("message_id, status")), (4, [("b1", "parked")]))

        for package, other in zip([("node", "pg"), ("python", "asyncpg")], PLAIN[::-1]):
            with self.subTest(package):
                self.setUp()
                check(package, other)

    def test_it_is_not_parked_before_its_time_and_its_row_goes_if_it_commits(self):
        for package in PLAIN:
            with self.subTest(package):
                self.setUp()
                self.assertEqual(self.deaths(package, kinesis(("a1", "a", "exits")), 4, patience="300")[0], 4)
                self.assertEqual(self.rows(), [("a1", "failing", 4)])
                with self.database.connection.transaction():
                    self.sql("SELECT lambda_inbox.claim(consumer, key, source) FROM lambda_inbox.inbox_parked")
                self.succeeds(self.start(*package), kinesis(("a1", "a", "exits")))
                self.assertEqual(self.rows(), [])

    def test_it_is_found_behind_other_batches_if_the_source_names_no_shard(self):
        for package in PLAIN:
            with self.subTest(package):
                self.setUp()
                for round in range(3):
                    consumer = self.start(*package, patience="0", function="orders")
                    self.succeeds(consumer, activemq(f"z{round}"))
                    consumer.invoke(activemq("m1", data=encode("exits")))
                self.assertEqual(self.rows("message_id, status"), [("m1", "parked")])

    def test_a_batch_in_which_all_kill_is_stored_before_its_broker_gives_up(self):
        batch = {"eventSource": "aws:mq", "messages": [activemq(f"m{n}", data=encode("exits"))["messages"][0] for n in range(8)]}
        for package in PLAIN:
            with self.subTest(package):
                self.setUp()
                self.assertLess(self.deaths(package, batch, 6, patience="300")[0], 6)
                self.assertCountEqual(self.rows("message_id, status"), [(f"m{n}", "stored") for n in range(8)])

                # From the table they kill each later batch once at most.
                self.sql("UPDATE lambda_inbox.inbox_parked SET running_until = NULL")
                self.assertEqual(self.deaths(package, activemq("z"), 1, patience="300")[0], 1)
                self.sql("UPDATE lambda_inbox.inbox_parked SET running_until = running_until - interval '1 h'")
                self.assertEqual(self.deaths(package, activemq("z"), 1, patience="300")[0], 0)

    def test_the_neighbours_of_one_killer_are_booked_before_its_broker_gives_up(self):
        messages = [activemq(id, data=encode(id))["messages"][0] for id in ("first", "exits", "last")]
        for package in PLAIN:
            with self.subTest(package):
                self.setUp()
                self.deaths(package, {"eventSource": "aws:mq", "messages": messages}, 6, patience="300")
                self.assertEqual((self.booked(), self.rows("message_id, status")), (["first", "last"], [("exits", "stored")]))

    def test_a_stored_record_that_is_known_to_kill_takes_turns_with_the_other_groups(self):
        self.succeeds(self.start(*PLAIN[0], overtake="off"), kinesis(*((id, id[0], "permanent") for id in ("a1", "a2", "b1"))))
        take = "SELECT message_id FROM lambda_inbox.take_records('payments', 60, false, 0, false) JOIN lambda_inbox.inbox_parked USING (id)"
        for first, last in ("b1", "a1"), ("a1", "b1"):
            self.sql("UPDATE lambda_inbox.inbox_parked SET runs_alone = message_id = 'a1', running_until = NULL")
            self.sql("UPDATE lambda_inbox.inbox_parked SET last_failed_at = now() WHERE message_id = %s", [last])
            self.assertEqual([self.sql(take).fetchall() for _ in range(3)], [[(first,)], [(last,)], []])

    def test_a_record_that_hangs_on_the_only_connection_is_parked(self):
        batch = kinesis(("a1", "a", "hangs after its claim"), ("a2", "a", ""))
        self.assertEqual(self.deaths(("node", "one client"), batch, 5, still_clock=True)[0], 3)
        self.assertEqual((self.booked(), self.rows("message_id, status")), (["a2"], [("a1", "parked")]))


class Kills(WithJournal):
    def check(self, language, client, options=None):
        # Each record is packed, and has five parts.
        length = 60
        stream = [(f"{n:03}", [(random.choice("abcdefg"), str(5 * n + part)) for part in range(5)]) for n in range(length)]
        poison = {f"{n:03}/2" for n in range(7, length, 15)}
        self.refuse(*poison)
        at = kills = 0
        while at < len(stream):
            consumer = self.start(language, client, options, patience="0")
            # The first answer shows that it runs. In the next moments it is killed.
            self.succeeds(consumer, WAKE_UP)
            # On a slow machine, three of these kills may hit one good record, which would then be parked.
            self.sql("UPDATE lambda_inbox.inbox_parked SET failures = 1 WHERE status = 'failing' AND reason ~ 'has not ended'")
            killer = threading.Timer(random.uniform(0, 0.1 + 0.03 * kills), consumer.process.kill)
            killer.start()
            while at < len(stream):
                # A batch may begin with records that were acknowledged.
                batch = stream[max(0, at - random.randrange(2)) : at + 6]
                answer = consumer.invoke(kinesis(*((id, "outer", packed(*parts)) for id, parts in batch)))
                if answer is None:
                    kills += 1
                    break
                if "error" in answer:
                    self.assertIn("the whole batch comes again", answer["error"])
                else:
                    at += 6
            killer.cancel()
        # A killed invocation keeps the stored records that it has taken until its timeout.
        consumer = self.start(language, client, options, patience="0")
        for _ in range(20):
            self.sql("UPDATE lambda_inbox.inbox_parked SET running_until = running_until - interval '1 h'")
            self.succeeds(consumer, WAKE_UP)
        print(f"{client}: {5 * len(stream)} records of a stream, {kills} kills")
        parts = [(f"{id}/{n}" if n else id, *part) for id, parts in stream for n, part in enumerate(parts)]
        for group in "abcdefg":
            booked = [seen["body"] for seen in self.journal() if seen["attributes"]["MessageGroupId"] == group]
            self.assertEqual(booked, [body for id, key, body in parts if key == group and id not in poison], self.rows("message_id, status, reason"))
        self.assertCountEqual(self.rows("message_id, status"), [(id, "parked") for id in poison])

    def test_node_books_each_record_once_and_each_group_in_order(self):
        self.check("node", "pg", {"concurrency": 3})

    def test_python_books_each_record_once_and_each_group_in_order(self):
        self.check("python", "psycopg")
