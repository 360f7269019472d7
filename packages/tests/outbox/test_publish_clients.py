"""Publishing from a handler, with each client."""

from support import emulator
from support.clients import EVERY_CLIENT
from support.create_inbox import SideBySide, for_each, message


class EachClient(SideBySide):
    clients = EVERY_CLIENT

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
