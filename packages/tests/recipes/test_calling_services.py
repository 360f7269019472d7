"""The samples of the guide "Calling other services"."""

import json
import uuid
from urllib.request import urlopen

from recipes.case import Case
from recipes.services import CardService, SesProxy
from support import emulator, record

LET_THE_DELAY_PASS = "UPDATE lambda_inbox.inbox_call SET started_at = started_at - interval '2 minutes'"
# The emulator, like a new SES account, only sends to verified addresses and to this simulator.
RECIPIENT = "success@simulator.amazonses.com"


def emails_from(sender):
    with urlopen(f"{emulator.endpoint()}/_ministack/ses/messages") as response:
        accounts = json.load(response)["messages"]
    return [email["MessageId"] for emails in accounts.values() for email in emails if email["Source"] == sender]


class Calls:
    def test_each_card_is_charged_once_whatever_happens_to_the_first_request(self):
        self.sql("CREATE TABLE charge (order_id text PRIMARY KEY, id text)")
        cards = CardService(self)
        function = self.start(CARD_SERVICE=cards.url)
        orders = {fault: record(json.dumps({"id": f"o-{fault}", "amount": 10})) for fault in (429, 500, "lose")}
        for fault, order in orders.items():
            cards.faults = [fault]
            self.assertEqual(self.deliver(function, "charge_card.handler", [order]), [order])

        unknown = [orders[500], orders["lose"]]
        self.assertEqual(self.deliver(function, "charge_card.handler", orders.values()), unknown, function.logged())
        self.sql(LET_THE_DELAY_PASS)
        self.succeeds(function, "charge_card.handler", [*unknown, record(orders["lose"]["body"])])
        self.assertEqual([order_id for order_id, _ in cards.charges], ["o-lose", "o-429", "o-500"])
        self.assertCountEqual(self.sql("SELECT * FROM charge").fetchall(), cards.charges)

    def start_mailer(self):
        self.sender, self.proxy = f"{uuid.uuid4().hex}@example.com", SesProxy(self)
        self.user = record(json.dumps({"id": "u-1", "email": RECIPIENT}))
        return self.start(SENDER=self.sender, **emulator.variables(self.proxy.url))

    def test_one_email_is_sent_after_a_rejection_a_rollback_and_a_redrive(self):
        function = self.start_mailer()
        self.assertEqual(self.deliver(function, "welcome.handler", [self.user]), [self.user])
        self.assertRegex(function.logged(), "the service did not act.*SES refused.*not verified")
        emulator.client("sesv2").create_email_identity(EmailIdentity=self.sender)

        results = self.invoke(function, "welcome.handler", [self.user], fails=True)["results"]
        self.assertEqual([result["outcome"] for result in results], ["failed", "processed"], results)
        self.succeeds(function, "welcome.handler", [self.user, record(self.user["body"])])
        self.assertEqual(emails_from(self.sender), [self.database.one("SELECT result FROM lambda_inbox.inbox_call")])

    def test_neither_the_sdk_nor_a_redelivery_resends_an_email_whose_response_was_lost(self):
        function = self.start_mailer()
        emulator.client("sesv2").create_email_identity(EmailIdentity=self.sender)
        self.proxy.faults = ["lose"]
        for _ in range(2):
            failed = self.deliver(function, "welcome.handler", [self.user])
            self.assertEqual((len(emails_from(self.sender)), failed), (1, [self.user]))
            self.sql(LET_THE_DELAY_PASS)
        self.assertIn("inboxctl calls done", function.logged())


class Node(Calls, Case):
    language = "node"


class Python(Calls, Case):
    pass
