"""Publishing from a handler, with each client."""

from support import emulator
from support.clients import REPEATED_CLIENTS
from support.create_inbox import SideBySide, for_each, message


class EachClient(SideBySide):
    clients = REPEATED_CLIENTS

    @for_each
    def test_a_publication_is_sent_as_it_is_if_its_handler_commits(self, function):
        queue = emulator.Queue()
        # Each of these means something to one of the clients.
        text = "it's \\? ?? $1 $$ $name :name %s %(a)s {0} \u20ac; --"
        bad, good = message("publishes and fails", to=queue.arn, text="lost"), message("publishes", to=queue.arn, text=text)
        self.assert_back(function, [bad, good, good], [bad], options={"sqs": True}, still_clock=True)
        self.assert_booked(function, good)
        self.assertEqual([it["body"] for it in queue.drain()], [text], function.logged())
        self.assertEqual(function.sql("SELECT status FROM lambda_inbox.outbox").fetchall(), [("sent",)])

    @for_each
    def test_a_refused_publication_fails_only_its_message(self, function):
        queue = emulator.Queue()
        refused, good = message("publishes", to=queue.arn, text=""), message()
        self.assert_back(function, [refused, good], [refused], still_clock=True)
        self.assert_booked(function, good)
        self.assertIn("was not stored in the outbox: the body and the attributes have", function.report(refused)["reason"])

    @for_each(only=lambda function: function.client not in ("own", "kysely"))
    def test_the_sender_runs_at_read_committed_on_a_serializable_database(self, like):
        database, queue = self.new_database(), emulator.Queue()
        database.connection.execute(f"""
            ALTER DATABASE {database.name} SET default_transaction_isolation = serializable;
            ALTER TABLE lambda_inbox.outbox ADD CHECK (status <> 'sent' OR current_setting('transaction_isolation') = 'read committed')""")
        function = self.start(like, database)
        self.assert_back(function, [message("publishes", to=queue.arn, text="shipped")], [], options={"sqs": True}, still_clock=True)
        self.assertEqual(function.sql("SELECT status FROM lambda_inbox.outbox").fetchall(), [("sent",)], function.logged())
