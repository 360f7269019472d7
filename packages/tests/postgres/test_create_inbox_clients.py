"""createInbox with each client. Whatever a handler does, a message is acknowledged only if its effect and its key have committed."""

import time

import psycopg
from support import SERVER
from support.clients import EVERY_CLIENT
from support.create_inbox import SideBySide, for_each, message

# If a handler ends the transaction by SQL and then writes, these clients commit that write without the key.
UNFENCED = {
    "node": ["kysely", "own"],
    "python": [],
}


def is_fenced(function):
    return function.client not in UNFENCED[function.language]


def is_async(function):
    return function.language == "node" or function.client.startswith("async")


def is_python(function):
    return function.language == "python"


def has_tasks(function):
    return is_python(function) and is_async(function)


class EachClient(SideBySide):
    clients = EVERY_CLIENT

    def fails_alone(self, function, does):
        """The message fails first in a batch, between others, and last. Returns what the log says of the one between others."""
        bad, good = [message(does) for _ in range(3)], [message() for _ in range(3)]
        self.assert_back(function, [bad[0], good[0], bad[1], good[1], good[2], bad[2]], bad)
        self.assert_booked(function, *good)
        report = function.report(bad[1])
        self.assert_back(function, [it | {"body": "{}"} for it in bad + good], [])
        self.assert_booked(function, *good, *bad)
        return report

    def is_given_up(self, function, does, **setup):
        """The handler wakes and writes through its `tx` while the next message's transaction is open."""
        before, stuck, waker, after = message(), message(does), message("wakes"), message("wakes")
        self.assert_back(function, [before], [], **setup)
        self.assert_back(function, [stuck, waker], [stuck], still_clock=True, **setup)
        self.assert_back(function, [after], [], **setup)
        self.assert_booked(function, before, waker, after)
        self.assertEqual(function.report(stuck)["outcome"], "failed", function.logged())

    # The errors of pg-promise have no frame of their caller.
    @for_each(only=lambda function: function.client != "pg-promise")
    def test_the_log_shows_where_in_the_handler_a_query_has_failed(self, function):
        bad = message("fails in a query")
        self.assert_back(function, [bad], [bad])
        self.assertRegex(function.report(bad)["reason"], r'inbox\.js:\d+|inbox\.py", line \d+')

    @for_each
    def test_a_message_has_its_effect_once_however_often_it_is_delivered(self, function):
        first, second = message(), message()
        self.assert_back(function, [first], [])
        self.assert_back(function, [second, first, second], [])
        self.assert_booked(function, first, second)
        self.assertEqual(function.report(first)["outcome"], "duplicate")
        self.assertEqual(function.warnings(), [])

    @for_each
    def test_a_handler_that_fails_harms_no_other(self, function):
        self.assertIn("the card was declined", self.fails_alone(function, "fails")["reason"])

    @for_each
    def test_a_swallowed_error_is_a_failure(self, function):
        self.assertEqual(self.fails_alone(function, "swallows an error")["outcome"], "failed")

    @for_each
    def test_a_handler_cannot_commit(self, function):
        self.assertIn("COMMIT", self.fails_alone(function, "commits")["reason"])

    @for_each
    def test_a_handler_cannot_commit_by_swallowing_the_refusal(self, function):
        self.assertIn("COMMIT", self.fails_alone(function, "commits and swallows the error")["reason"])

    @for_each
    def test_a_handler_cannot_commit_through_its_client(self, function):
        self.fails_alone(function, "commits by its client")

    @for_each
    def test_a_handler_that_rolls_back_has_failed(self, function):
        self.assertIn("ROLLBACK", self.fails_alone(function, "rolls back")["reason"])

    @for_each(only=is_fenced)
    def test_a_handler_cannot_write_after_its_own_rollback(self, function):
        self.fails_alone(function, "rolls back and goes on")

    @for_each(only=is_fenced)
    def test_a_handler_cannot_write_after_its_own_commit(self, function):
        self.fails_alone(function, "commits and goes on")

    @for_each
    def test_a_transaction_that_the_handler_begins_does_not_commit(self, function):
        self.fails_alone(function, "begins anew")

    @for_each
    def test_a_savepoint_is_rolled_back_alone(self, function):
        batch = [message("undoes a savepoint") for _ in range(3)]
        self.assert_back(function, batch, [])
        self.assert_booked(function, *batch)

    @for_each
    def test_a_savepoint_commits_nothing(self, function):
        self.assertIn("the card was declined", self.fails_alone(function, "fails after a savepoint")["reason"])

    @for_each
    def test_a_constraint_that_fails_at_the_commit_fails_its_message(self, function):
        self.assertIn("deferred_id_key", self.fails_alone(function, "breaks a deferred constraint")["reason"])

    @for_each
    def test_a_session_that_is_killed_during_a_handler_fails_its_message(self, function):
        self.fails_alone(function, "loses its connection")

    @for_each
    def test_a_handler_cannot_write_on_a_new_connection_after_its_own_was_killed(self, function):
        self.fails_alone(function, "loses its connection and goes on")

    @for_each
    def test_sessions_that_are_killed_between_invocations_cost_no_message(self, function):
        batch = [message() for _ in range(3)]
        self.assert_back(function, batch[:1], [])
        function.end_sessions()
        self.assert_back(function, batch[1:], [])
        self.assert_booked(function, *batch)

    @for_each
    def test_an_outage_fails_the_invocation_and_the_process_works_afterwards(self, function):
        before, during = message(), message()
        # psycopg's pools hide the server's refusal, so they can only run out of time, which they do at any speed.
        still_clock = function.client not in ("psycopg", "async psycopg")
        self.assert_back(function, [before], [], still_clock=still_clock)
        with psycopg.connect(SERVER, autocommit=True) as server:
            server.execute(f"ALTER DATABASE {function.database.name} ALLOW_CONNECTIONS false")
            try:
                function.end_sessions()
                self.assertIn("error", function.invoke({"Records": [during]}, seconds=3, still_clock=still_clock))
            finally:
                server.execute(f"ALTER DATABASE {function.database.name} ALLOW_CONNECTIONS true")
        # postgres.js repeats its last error until it tries to connect again.
        for _ in range(100 if "postgres" in function.client else 0):
            if "error" not in function.invoke({"Records": [before]}):
                break
            time.sleep(0.1)
        self.assert_back(function, [during], [])
        self.assert_booked(function, before, during)

    @for_each
    def test_a_handler_that_hangs_cannot_write_when_it_wakes(self, function):
        self.is_given_up(function, "hangs")
        # Python interrupts a synchronous handler, so that one does not keep its connection.
        self.assertEqual("`discard`" in function.logged(), function.client == "own" and is_async(function), function.logged())

    @for_each
    def test_a_handler_that_hangs_in_a_query_cannot_write_when_it_wakes(self, function):
        self.is_given_up(function, "hangs in a query")

    # An adapter without `discard` cannot free the connection.
    @for_each(only=lambda function: function.client != "own")
    def test_a_handler_that_hangs_does_not_block_a_pool_of_one(self, function):
        self.is_given_up(function, "hangs", pool=1)

    @for_each(only=is_async)
    def test_a_sibling_cannot_write_after_its_handler_has_failed(self, function):
        bad, waker = message("leaves a sibling"), message("wakes")
        self.assert_back(function, [bad, waker], [bad])
        self.assert_booked(function, waker)

    @for_each(only=is_python)
    def test_a_stopped_handler_keeps_no_lock_from_the_next(self, function):
        stuck, after = message("locks and hangs in late queries"), message("locks")
        self.assert_back(function, [message()], [])
        function.forget()
        self.assert_back(function, [stuck, after], [stuck], still_clock=True)
        self.assert_booked(function, after)

    @for_each(only=has_tasks)
    def test_the_query_of_a_sibling_keeps_no_lock_from_the_next(self, function):
        bad, after = message("locks and fails beside a query"), message("locks")
        self.assert_back(function, [bad, after], [bad])
        self.assert_booked(function, after)

    @for_each(only=has_tasks)
    def test_a_message_commits_only_after_the_tasks_of_its_handler(self, function):
        batch = [message("leaves its write to a task") for _ in range(2)]
        self.assert_back(function, batch, [], still_clock=True)
        self.assert_booked(function, *batch)

    @for_each(only=is_python)
    def test_a_role_that_cannot_run_the_proof_gets_the_fix(self, function):
        self.assertIn("grant that role USAGE", self.fails_alone(function, "changes its role")["reason"])

    @for_each
    def test_a_key_is_stored_as_it_is(self, function):
        keys = ["it's", "a\\", "a?", "$1", "$$ $name", "a :name", "%s %(a)s", "\u20ac; --"]
        batch = [message(id=key) for key in keys]
        for _ in range(2):
            self.assert_back(function, batch, [], options={"key": "/id"})
        self.assert_booked(function, *batch)
        self.assertCountEqual([key for (key,) in function.sql("SELECT message_id FROM lambda_inbox.inbox")], keys)

    # Django has one connection, so its `db` is the transaction.
    @for_each(only=lambda function: function.client != "django")
    def test_without_strict_a_write_through_db_is_named_in_one_warning(self, function):
        batch = [message("writes through db") for _ in range(3)]
        for _ in range(2):
            self.assert_back(function, batch, [], consumer="careless", options={"strict": False})
        self.assert_booked(function, *batch)
        self.assertEqual(["tx" in warning["message"] for warning in function.warnings()], [True], function.logged())

    @for_each(only=lambda function: function.client == "prisma")
    def test_a_handler_may_take_longer_than_the_default_timeout_of_prisma(self, function):
        slow = message("takes long")
        self.assert_back(function, [slow], [])
        self.assert_booked(function, slow)
