"""Which failures of createInbox count against a record of a stream."""

from contextlib import suppress

from support.create_inbox import SideBySide, for_each
from support.events import kinesis


def statuses(function):
    return [status for (status,) in function.sql("SELECT status FROM lambda_inbox.inbox_parked")]


class Blame(SideBySide):
    @for_each
    def test_a_record_that_keeps_ending_the_process_has_failed(self, like):
        database, event = self.new_database(), kinesis(("good", "a", "{}"), ("kills", "b", '{"does": "exits"}'))
        for _ in range(6):
            function = self.start(like, database, LAMBDA_INBOX_PARK_AFTER_S="0")
            # It raises if the process has ended.
            with suppress(AssertionError):
                function.invoke(event)
                break
        self.assertEqual(statuses(function), ["stored"])
        self.assertEqual(function.report({"messageId": "kills"})["outcome"], "failed")

    @for_each
    def test_a_record_is_not_parked_if_its_connection_cannot_claim(self, like):
        database = self.new_database()
        database.connection.execute("""
            CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE invalid_transaction_state; END $$;
            CREATE TRIGGER refuse BEFORE INSERT ON lambda_inbox.inbox FOR EACH ROW EXECUTE FUNCTION refuse()""")
        function = self.start(like, database, LAMBDA_INBOX_PARK_AFTER_S="0")
        for _ in range(4):
            self.assertIn("cannot use its database", function.invoke(kinesis(("good", "a", "{}"))).get("error", ""))
        self.assertEqual(statuses(function), [])
