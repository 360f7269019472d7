"""The samples in examples/recipes/calls, in all three languages and with their real clients."""

import json
import os
import subprocess
import sys
import tempfile
import uuid
from pathlib import Path
from urllib.request import urlopen

from recipes.case import Case
from recipes.services import Provider, SesProxy, TlsProvider
from support import MODULES, ROOT, emulator, record

SAMPLES = ROOT / "examples/recipes/calls"
SKIP_DELAY = """
UPDATE lambda_inbox.inbox_call SET started_at = started_at - interval '2 minutes'
"""
# The emulator, like a new SES account, only sends to verified addresses and to this simulator.
RECIPIENT = "success@simulator.amazonses.com"


def message(**body):
    return record(json.dumps(body))


def payment(attempt, card="valid"):
    return message(attempt_id=attempt, order_id="o-1", card=card, amount=10)


def user(id):
    return message(id=id, email=RECIPIENT)


class Calls:
    def prepare(self, sample, folders=(), **variables):
        for folder in "recipes/calls", "welcome-email":
            self.sql((ROOT / "examples" / folder / "schema.sql").read_text())
        samples = SAMPLES / ("typescript" if self.language == "node" else "python")
        self.sample, self.function = sample, self.start({"folders": [*folders, str(samples)]}, **variables)

    def provider_for(self, sample):
        provider = Provider(self)
        self.prepare(sample, PROVIDER_URL=provider.url)
        return provider

    def commits(self, *records):
        return not self.deliver(self.function, f"{self.sample}.handler", records)

    def assert_rolls_back(self, table, message):
        self.sql(f"ALTER TABLE {table} ADD CONSTRAINT refuse CHECK (false) NOT VALID")
        self.assertFalse(self.commits(message))
        self.sql(f"ALTER TABLE {table} DROP CONSTRAINT refuse")

    def assert_not_done_while_unavailable(self, service, message):
        def throttle():
            service.faults = [429]
            service.start()

        for cause in lambda: "the port is closed", service.ignore_connections, throttle:
            cause()
            self.assertFalse(self.commits(message))
            self.assertEqual(self.unknown_calls(), [], cause)

    def startup_error(self, message):
        return self.function.invoke({"path": f"{self.sample}.handler", "Records": [message]})["error"]

    def unknown_calls(self):
        """Returns the ID in the key of each call's message."""
        return [id for (id,) in self.sql("SELECT message_id FROM lambda_inbox.inbox_call WHERE result IS NULL ORDER BY started_at")]

    def test_each_card_is_charged_once_whatever_happens_to_the_first_request(self):
        cards = self.provider_for("charge_card")
        cards.start()
        payments = {fault: payment(f"a&{fault}") for fault in (429, 500, "lose", "reset", "hang", "redirect")}
        for fault, attempt in payments.items():
            cards.faults = [fault]
            self.assertFalse(self.commits(attempt))
            self.assertEqual(self.commits(attempt), fault == 429, fault)
        self.sql(SKIP_DELAY)
        cards.faults = [429]
        self.assertFalse(self.commits(payments["lose"]), "a failed search must not repeat the charge")
        self.assertTrue(self.commits(*payments.values(), payment("a&lose")))
        self.assertCountEqual(cards.references(), [f"a&{fault}" for fault in payments])
        rows = self.sql("SELECT attempt_id, charge_id FROM charge").fetchall()
        self.assertCountEqual(rows, [(charge["reference"], charge["id"]) for charge in cards.created])

    def test_a_check_does_not_take_a_charge_with_a_similar_reference(self):
        cards = self.provider_for("charge_card")
        cards.faults = [None, 500]
        cards.start()
        self.assertEqual([self.commits(payment(id)) for id in ("a-72", "a-7")], [True, False])
        self.sql(SKIP_DELAY)
        self.assertTrue(self.commits(payment("a-7")))
        self.assertEqual(cards.references(), ["a-72", "a-7"])

    def test_a_check_does_not_repeat_a_charge_whose_reference_is_not_a_string(self):
        cards, attempt = self.provider_for("charge_card"), payment("72")
        cards.faults = ["lose"]
        cards.start()
        self.assertFalse(self.commits(attempt))
        self.sql(SKIP_DELAY)
        (charge,) = cards.created
        for cards.search_result in [charge | {"reference": 72}], [charge | {"reference": None}], {}:
            self.assertFalse(self.commits(attempt), cards.search_result)
        cards.search_result = None
        self.assertTrue(self.commits(attempt))
        self.assertEqual(cards.references(), ["72"])

    def test_an_unusable_url_is_refused_at_startup_without_being_quoted(self):
        provider, loan = Provider(self), message(id="l-1", company="c-1")
        provider.start()
        address = provider.url.removeprefix("http://")
        with_secrets = f"http://shop:k-4711@{address}", f"http://shop:k-4711/x@{address}", f"{provider.url}/v1?key=k-4711"
        for url in "", address, f"ftp://{address}", "http://:9", f"{provider.url}#top", *with_secrets:
            self.prepare("credit_report", PROVIDER_URL=url)
            error = self.startup_error(loan)
            self.assertIn("PROVIDER_URL must start with https://", error, url)
            self.assertNotIn("k-4711", error)
            self.assertEqual(self.unknown_calls(), [], url)
        self.prepare("credit_report", PROVIDER_URL=f" {provider.url.upper()}/@shop/v1/ \n")
        self.assertTrue(self.commits(loan))
        self.assertEqual(provider.references(), ["l-1"])

    def test_a_second_card_is_charged_after_a_decline(self):
        cards = self.provider_for("charge_card")
        cards.start()
        self.assertTrue(self.commits(payment("a-1", "expired"), payment("a-2")))
        self.assertTrue(self.commits(payment("a-1", "expired"), payment("a-2")))
        self.assertCountEqual(cards.references(), ["a-1", "a-2"])
        self.assertCountEqual(self.sql("SELECT attempt_id, status FROM charge"), [("a-1", "declined"), ("a-2", "paid")])

    def test_one_report_is_bought_through_an_outage_a_rollback_and_a_resend(self):
        bureau, loan = self.provider_for("credit_report"), message(id="l-1", company="c-1")
        self.assert_not_done_while_unavailable(bureau, loan)
        self.assert_rolls_back("credit_report", loan)
        self.assertTrue(self.commits(loan, record(loan["body"])))
        self.assertEqual(bureau.references(), ["l-1"])
        self.assertEqual(self.sql("SELECT * FROM credit_report").fetchall(), [("l-1", 700)])

    def test_each_of_30_recipients_gets_each_notice_once(self):
        provider, users = self.provider_for("send_notices"), [f"u-{number}" for number in range(30)]
        first, second = (message(id=week, text="News", user_ids=[*users, "u-0"]) for week in ("w-1", "w-2"))
        provider.faults = [None, 429, None, 429]
        provider.start()
        self.assertFalse(self.commits(first))
        self.assertEqual((len(provider.created), self.unknown_calls()), (28, []))
        self.assert_rolls_back("sent_notice", first)
        self.assertTrue(self.commits(first, second))
        self.assertCountEqual(provider.references(), [f"{week}/{id}" for week in ("w-1", "w-2") for id in users])

    def ses(self):
        self.sender, proxy = f"{uuid.uuid4().hex}@example.com", SesProxy(self)
        self.prepare("welcome", SENDER=self.sender, **emulator.variables(proxy.url))
        return proxy

    def emails(self):
        with urlopen(f"{emulator.endpoint()}/_ministack/ses/messages") as response:
            accounts = json.load(response)["messages"]
        return [(email["MessageId"],) for emails in accounts.values() for email in emails if email["Source"] == self.sender]

    def test_one_email_is_sent_after_an_outage_a_rejection_a_rollback_and_a_redrive(self):
        first = user("u-1")
        self.assert_not_done_while_unavailable(self.ses(), first)
        self.assertFalse(self.commits(first), "the sender is not verified")
        emulator.client("sesv2").create_email_identity(EmailIdentity=self.sender)
        self.assert_rolls_back("welcome_email", first)
        self.assertTrue(self.commits(first, user("u-1"), user("u-2"), user("u-3")))
        self.assertEqual(len(self.emails()), 3)
        self.assertCountEqual(self.sql("SELECT email_id FROM welcome_email"), self.emails())

    def test_neither_the_sdk_nor_a_redelivery_resends_an_email_that_may_have_been_sent(self):
        ses = self.ses()
        ses.start()
        emulator.client("sesv2").create_email_identity(EmailIdentity=self.sender)
        for fault in 500, "lose", "reset", "hang":
            ses.faults = [fault]
            for _ in range(2):
                self.assertFalse(self.commits(user(str(fault))))
                self.sql(SKIP_DELAY)
        self.assertEqual((len(self.emails()), self.unknown_calls()), (3, ["500", "lose", "reset", "hang"]))


class Tls:
    """The workspace builds reqwest without TLS, so Rust's sample is not tested here."""

    def test_a_failed_tls_handshake_is_not_done_and_a_reset_after_it_is_unknown(self):
        cards, attempt = TlsProvider(self), payment("a-1")
        authority = cards.trusted.authority
        self.prepare("charge_card", PROVIDER_URL=cards.url, NODE_EXTRA_CA_CERTS=authority, SSL_CERT_FILE=authority)
        cards.start()
        for fault in "reset", "close", "untrusted":
            cards.handshake_faults = [fault]
            self.assertFalse(self.commits(attempt), fault)
            self.assertEqual((cards.handshake_faults, self.unknown_calls()), ([], []), fault)
        cards.faults = ["reset"]
        self.assertFalse(self.commits(attempt))
        self.assertEqual(self.unknown_calls(), ["a-1"])
        self.sql(SKIP_DELAY)
        self.assertTrue(self.commits(attempt))
        self.assertEqual(cards.references(), ["a-1"])


class Node(Calls, Tls, Case):
    language = "node"


class Python(Calls, Tls, Case):
    def test_a_charge_with_a_timestamp_is_stored_by_the_call_and_by_the_check(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        source = (SAMPLES / "python/charge_card.py").read_text()
        source = source.replace("    status: str\n", "    status: str\n    created: datetime = datetime(2026, 1, 1)\n")
        Path(folder.name, "dated_charge.py").write_text(f"from datetime import datetime\n{source}")
        cards = Provider(self)
        self.prepare("dated_charge", [folder.name], PROVIDER_URL=cards.url)
        cards.faults = [None, "lose"]
        cards.start()
        self.assertEqual([self.commits(payment(id)) for id in ("a-1", "a-2")], [True, False])
        self.sql(SKIP_DELAY)
        self.assertTrue(self.commits(payment("a-1"), payment("a-2")))
        self.assertEqual(self.sql("SELECT count(*) FROM lambda_inbox.inbox_call WHERE result LIKE '%2026-01-01%'").fetchone(), (2,))

    def test_a_host_name_that_cannot_be_encoded_is_refused_at_startup(self):
        self.prepare("credit_report", PROVIDER_URL="http://.localhost:9")
        self.assertIn("PROVIDER_URL must start with https://", self.startup_error(message(id="l-1", company="c-1")))

    def test_an_api_key_with_a_newline_stays_out_of_the_errors_and_only_a_call_is_not_done(self):
        provider = Provider(self)
        provider.start()
        variables = os.environ | {"PROVIDER_URL": provider.url, "PYTHONPATH": str(ROOT / "packages/python")}
        for request, error in ("post('/charges', '{}')", "NotDone"), ("search('/charges', 'a-1')", "ValueError"):
            program = f"import provider, sys; provider.client.headers['Authorization'] = sys.argv[1]; provider.{request}"
            command = [sys.executable, "-B", "-c", program, "Bearer k-4711\n"]
            ended = subprocess.run(command, cwd=SAMPLES / "python", env=variables, capture_output=True, text=True, check=False)
            self.assertIn(f"{error}: a header is invalid", ended.stderr)
            self.assertNotIn("k-4711", ended.stderr)


class Rust(Calls, Case):
    def start(self, _options, **variables):
        # With one database connection, a batch's calls follow each other, and could reuse an HTTP connection.
        settings = {"DATABASE_URL": self.database.url, "LAMBDA_INBOX_EVENT_FILE": "/dev/stdin", "LAMBDA_INBOX_CONNECTIONS": "1"}
        self.variables = os.environ | settings | variables

    def run_sample(self, *records):
        binary = Path(MODULES).parents[2] / "debug" / self.sample.replace("_", "-").replace("welcome", "welcome-email")
        event = json.dumps({"Records": records})
        return subprocess.run([binary], input=event, env=self.variables, capture_output=True, text=True, check=False)

    def startup_error(self, message):
        ended = self.run_sample(message)
        self.assertNotEqual(ended.returncode, 0)
        return ended.stderr

    def commits(self, *records):
        ended = self.run_sample(*records)
        if ended.returncode:
            self.assertIn("SQS would deliver", ended.stderr)
        return ended.returncode == 0
