"""Two functions under one consumer name, and what else a consumer checks about its deployment."""

import unittest
import uuid

import psycopg
from postgres.test_exactly_once_clients import NODE, PYTHON
from support import ROOT, Consumer, Database, PgBouncer, record
from support.clients import is_repeated_with
from support.create_inbox import Function, SideBySide, for_each, ids, message, with_tables
from support.events import kafka
from support.manual import marked

PACKAGES = [("node", "pg"), ("python", "psycopg")]
WARNING = "share the consumer name payments: first reads first-queue; second reads second-queue."
METRIC = "lambda_inbox.inbox.shared_names"
DUPLICATES = "lambda_inbox.inbox.duplicates"
BY_ID = {"attribute": "id"}
FORGET = "DELETE FROM lambda_inbox.inbox_reader WHERE function_name = 'second'"


class SharedName(unittest.TestCase):
    def setUp(self):
        self.database = Database()
        self.addCleanup(self.database.drop)
        self.sql = self.database.connection.execute
        self.assertNotIn("share", self.run_function("first", "node", "pg", event="e-1"))

    def run_function(self, name, language, client, url=None, event=None):
        """Delivers a new event in two batches, and returns the log. Without `event`, its key is its MessageId."""
        consumer = Consumer(language, client, url or self.database.url, {"attribute": "id"} if event else {}, name)
        try:
            message = record(attributes={"id": event or "unused"}) | {"eventSourceARN": f"{name}-queue"}
            for _ in range(2):
                self.assertEqual(consumer.deliver([message]), [], consumer.logged())
            return consumer.logged()
        finally:
            consumer.stop()

    def test_with_each_client_the_second_function_warns_once_and_fails_only_the_first_ones_event(self):
        for language, clients in ("node", NODE), ("python", PYTHON):
            for client in filter(is_repeated_with, clients):
                with self.subTest(language=language, client=client):
                    consumer = Consumer(language, client, self.database.url, {"attribute": "id"}, "second")
                    try:
                        taken, new = (
                            record(attributes={"id": it}) | {"eventSourceARN": "second-queue"} for it in ("e-1", language + client)
                        )
                        for _ in range(2):
                            self.assertEqual(consumer.deliver([taken, new]), ids(taken), consumer.logged())
                        self.assertEqual(consumer.logged().count(WARNING), 1)
                    finally:
                        consumer.stop()
                    self.assertEqual(self.sql(FORGET).rowcount, 1)

    def test_each_warning_is_counted_for_the_alarm(self):
        with_tables(self.database)
        for package in PACKAGES:
            for name, expected in ("first", []), ("second", [1]):
                function = Function(*package, self.database, {"AWS_LAMBDA_FUNCTION_NAME": name})
                self.addCleanup(function.stop)
                for _ in range(2):
                    self.assertEqual(function.deliver(message() | {"eventSourceARN": f"{name}-queue"}), [])
                self.assertEqual([line[METRIC] for line in function.lines(METRIC)], expected, package)
            self.sql(FORGET)

    def test_it_warns_behind_a_pooler(self):
        pooler = PgBouncer(self.database)
        self.addCleanup(pooler.stop)
        for package in PACKAGES:
            self.assertIn(WARNING, self.run_function("second", *package, pooler.url))
            self.assertEqual(self.sql(FORGET).rowcount, 1)

    def test_messages_whose_key_is_their_message_id_are_booked_if_the_name_cannot_be_checked(self):
        with psycopg.connect(self.database.url, autocommit=True) as other:
            for fault in "BEGIN; LOCK lambda_inbox.inbox_reader", "ROLLBACK; DROP FUNCTION lambda_inbox.check_consumer":
                other.execute(fault)
                for language, client in *PACKAGES, ("python", "careless"):
                    self.assertNotRegex(self.run_function("second", language, client), "WARN|ERROR")
        self.assertEqual(self.database.one("SELECT balance FROM account"), 7)

    def test_without_autocommit_a_key_that_another_function_may_share_is_not_committed(self):
        consumer = Consumer("python", "careless", self.database.url, {"attribute": "id"}, function="second")
        self.addCleanup(consumer.stop)
        balance = self.database.one("SELECT balance FROM account")
        self.assertIsNone(consumer.deliver([copy_for("mailer", "e-2")]))
        self.assertIn("enable autocommit", consumer.logged())
        self.assertEqual(self.database.one("SELECT balance FROM account"), balance)

    def test_the_guides_statement_copies_the_keys_to_a_new_name(self):
        self.sql(marked("rename-copy-keys"))
        self.assertTrue(self.database.one("SELECT lambda_inbox.has_committed('receipts', 'e-1', 'id')"))


def copy_for(queue, event, group=None, body="{}"):
    """A copy of an event, as SNS delivers it to one of several queues."""
    return record(body, group, {"id": event}) | {"eventSourceARN": queue}


class Checks(SideBySide):
    def deploy(self, like, *names, **variables):
        database = self.new_database()
        return [self.start(like, database, AWS_LAMBDA_FUNCTION_NAME=name, **variables) for name in names]

    @for_each
    def test_a_message_fails_if_another_function_may_have_committed_its_key(self, like):
        for form in "createInbox", "bulk", "exactlyOnce":
            ledger, mailer = self.deploy(like, "ledger", "mailer")
            setup = {"form": form, "options": BY_ID}
            # The inbox stores a UUID in lower case.
            events = [str(uuid.uuid4()).upper(), "größe", "e-3", "e-4"]
            ours, theirs = ([copy_for(queue, it) for it in events] for queue in ("ledger", "mailer"))
            # The ledger's periodic check runs before the mailer is known.
            self.assert_back(ledger, ours[:2], [], **setup)
            self.assert_back(mailer, theirs[:3], theirs[:2], **setup)
            for _ in range(2):
                self.assert_back(ledger, ours, [ours[2]], **setup)
            self.assert_booked(ledger, ours[0], ours[1], theirs[2], ours[3])

            report = ledger.report(ours[2])
            self.assertEqual(report["outcome"], "failed")
            self.assertRegex(report["reason"], "the function mailer may have .* give each its own name")
            self.assertEqual([it[DUPLICATES] for it in ledger.lines(DUPLICATES)], [2, 3])
            ledger.sql(report["reason"].partition("run: ")[2])
            self.assert_back(ledger, ours, [], **setup)

    @for_each
    def test_a_run_under_sam_local_does_not_make_the_deployed_function_refuse_its_duplicates(self, like):
        [deployed] = self.deploy(like, "shop-Ledger-a1b2", AWS_SAM_LOCAL="false")
        local = self.start(like, deployed.database, AWS_LAMBDA_FUNCTION_NAME="Ledger", AWS_SAM_LOCAL="true")
        tried, first, resent = copy_for("MyQueue", "e-1"), copy_for("ledger", "e-2"), copy_for("ledger", "e-2")
        self.assert_back(local, [tried], [], options=BY_ID)
        for delivery in first, resent:
            self.assert_back(deployed, [delivery], [], options=BY_ID)
        self.assert_booked(deployed, tried, first)
        self.assertEqual(deployed.warnings(), [])
        self.assertEqual(deployed.sql("SELECT function_name FROM lambda_inbox.inbox_reader").fetchall(), [("shop-Ledger-a1b2",)])

    @for_each
    def test_a_function_with_several_databases_checks_each_of_them(self, like):
        ledger, mailer = self.deploy(like, "ledger", "mailer")
        for database in ledger.database, self.new_database():
            setup = {"url": database.url, "options": BY_ID}
            self.assert_back(ledger, [copy_for("ledger", "e-1")], [], **setup)
            taken = copy_for("mailer", "e-1")
            self.assert_back(mailer, [taken], [taken], **setup)

    @for_each
    def test_a_refused_duplicate_holds_up_only_its_own_group(self, like):
        for form in "createInbox", "exactlyOnce":
            ledger, mailer = self.deploy(like, "ledger", "mailer")
            taken = copy_for("ledger", "e-2")
            self.assert_back(ledger, [taken], [], form=form, options=BY_ID)
            batch = [copy_for("mailer.fifo", f"e-{n}", group) for n, group in enumerate("aaab", 1)]
            for _ in range(2):
                self.assert_back(mailer, batch, batch[1:3], form=form, options=BY_ID)
            self.assert_booked(mailer, taken, batch[0], batch[3])

    @for_each
    def test_the_policy_skip_does_not_delete_a_mismatch_with_the_other_functions_message(self, like):
        ledger, mailer = self.deploy(like, "ledger", "mailer")
        options = BY_ID | {"mismatch": "skip"}
        self.assert_back(ledger, [copy_for("ledger", "e-1")], [], options=options)
        changed = copy_for("mailer", "e-1", body='{"n": 1}')
        self.assert_back(mailer, [changed], [changed], options=options)

    @for_each
    def test_a_renamed_function_and_one_with_two_queues_acknowledge_their_duplicates(self, like):
        before, after = self.deploy(like, "before", "after")
        for function, queue in (before, "north"), (before, "south"), (after, "south"), (after, "north"):
            self.assert_back(function, [copy_for(queue, "e-1")], [], options=BY_ID)
        self.assertEqual(after.database.one("SELECT count(*) FROM effect"), 1)

    @for_each
    def test_a_key_that_can_be_shared_is_neither_committed_nor_acknowledged_without_the_check(self, like):
        (function,) = self.deploy(like, "ledger")
        event = {"Records": [copy_for("ledger", "e-1")]}
        function.sql("BEGIN; LOCK lambda_inbox.inbox_reader")
        self.assertIn("cannot use its database", function.invoke(event, options=BY_ID)["error"])
        function.sql("ROLLBACK")
        self.assert_booked(function)
        self.assertEqual(function.invoke(event, options=BY_ID), {"batchItemFailures": []})
        function.sql("DROP FUNCTION lambda_inbox.other_readers")
        self.assert_back(function, event["Records"], event["Records"], options=BY_ID)

    @for_each
    def test_two_functions_on_one_stream_warn_but_not_a_replacement_that_reads_it_again(self, like):
        for turns, expected in ("0110", False), ("00111", False), ("011001", True):
            functions, offsets = self.deploy(like, "billing", "shipping"), [0, 0]
            for turn in map(int, turns):
                offsets[turn] += 1
                self.assertEqual(functions[turn].invoke(kafka({"offset": offsets[turn]})), {"batchItemFailures": []})
            self.assertEqual(any(it.lines(METRIC) for it in functions), expected, turns)

    @for_each
    def test_a_new_name_is_told_that_it_has_no_keys_but_not_a_second_inbox(self, like):
        first, renamed, extended = self.deploy(like, "f", "f", "f")
        first.deliver(message())
        extended.invoke(None)
        extended.deliver(message(), consumer="audit")
        self.assertEqual(extended.warnings(), [])
        first.sql("DELETE FROM lambda_inbox.inbox_reader WHERE consumer = 'audit'")
        self.assertEqual(renamed.deliver(message(), consumer="billing"), [])
        self.assertIn("from payments to billing. The new name has no keys", renamed.logged())
        self.assertEqual(len(renamed.lines(METRIC)), 1)

    def test_the_runbook_accepts_inboxes_on_demand_and_an_idle_consumer(self):
        database = self.new_database()

        def warns_of(consumer):
            answer = database.one(f"SELECT lambda_inbox.check_consumer('{consumer}', 'THE_FUNCTION', 'queue', '{{{consumer}}}')")
            with database.connection.transaction():
                database.connection.execute(f"SELECT lambda_inbox.claim('{consumer}', gen_random_uuid()::text)")
            return "changed its consumer name" in answer

        self.assertEqual([warns_of("north"), warns_of("south")], [False, True])
        database.connection.execute(marked("accept-inboxes-on-demand"))
        self.assertEqual([warns_of("south"), warns_of("east"), warns_of("north")], [False] * 3)

        check_prune = "SELECT lambda_inbox.check_prune('{refunds}', 'hourly')"
        self.assertIn("nobody prunes", database.one(check_prune))
        database.connection.execute(marked("accept-idle-consumer"))
        self.assertEqual(database.one(check_prune), "null")

    @for_each
    def test_on_citus_no_message_runs_until_the_script_has_run(self, like):
        (function,) = self.deploy(like, "f")
        function.sql((ROOT / "tests/citus/stand_in.sql").read_text())
        event = {"Records": [message()]}
        for form in "createInbox", "createInbox", "bulk", "exactlyOnce":
            self.assertRegex(function.invoke(event, form=form)["error"], "has Citus.*run the migration")
        function.sql("BEGIN; LOCK lambda_inbox.inbox_reader")
        self.assertIn("cannot use its database", function.invoke(event)["error"])
        function.sql("ROLLBACK")
        self.assert_booked(function)
        self.assertEqual(len(function.lines("lambda_inbox.inbox.outages")), 5)

        function.sql((ROOT / "crates/lambda-inbox-store/citus_two_phase.sql").read_text())
        self.assert_back(function, event["Records"], [])
        self.assert_booked(function, *event["Records"])

    @for_each
    def test_it_writes_the_gauges_of_a_prune_that_has_stopped_under_the_prunes_name(self, like):
        first, *later = self.deploy(like, "f", "f", "f", LAMBDA_INBOX_OVERTAKE="on")
        first.invoke(kafka({"value": "bm8gSlNPTg=="}))
        first.sql("SELECT lambda_inbox.prune('{payments}', '28 days', '7 days'), lambda_inbox.check_prune('{payments}', 'hourly')")
        first.sql("SELECT lambda_inbox.publish('arn:aws:sqs:eu-west-1:111122223333:next', 'unsent')")
        first.sql("UPDATE lambda_inbox.outbox SET published_at = now() - interval '1 hour'")
        second, third = later
        for function, expected in (second, []), (third, [("hourly", True)]):
            function.sql("UPDATE lambda_inbox.inbox_retention SET reported_at = reported_at - interval '1 hour'")
            function.deliver(message())
            for gauge in "lambda_inbox.prune.parked_records", "lambda_inbox.outbox.oldest":
                self.assertEqual([(it["function_name"], it[gauge] > 0) for it in function.lines(gauge)], expected)
        # It runs again, now for all consumers.
        first.sql("SELECT lambda_inbox.note_prune('*', 1e6, NULL), lambda_inbox.check_prune('{*}', 'hourly')")
        self.assertIsNone(first.database.one("SELECT lambda_inbox.gauges_of_stopped_prune('payments')"))
