"""The packages publish, and send at once: with a real Postgres, and with an emulator of SQS and SNS."""

import json
import os
import shutil
import subprocess
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from uuid import UUID

from support import MODULES, emulator
from support.commands import INBOXCTL
from support.emulator import Queue
from support.publishers import Publisher, order, shared, with_each_publisher

TRACE = "Root=1-67891233-abcdef012345678912345678;Sampled=1"

BUNDLED = """
import { SQSClient } from '@aws-sdk/client-sqs';
import { createInbox } from 'lambda-inbox';
import pg from 'pg';
import { clock } from './node_modules/lambda-inbox/core/ground/clock.js';

// Loading the SDK may take longer than the two seconds for sending.
Object.assign(clock, { now: () => 0, setTimer: () => () => {}, timeoutSignal: () => new AbortController().signal });
const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
const inbox = createInbox('orders', pool, { sqs: new SQSClient() });
pool.connect().then(async (client) => {
  await inbox.publish(client, process.env.QUEUE, process.argv[2]);
  await inbox.send();
  process.exit();
});
"""


def bodies(queue):
    return [record["body"] for record in queue.drain()]


class Outbox(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database, cls.publishers = shared()

    def rows(self, destination, columns="status"):
        sql = f"SELECT concat_ws(' ', {columns}) FROM lambda_inbox.outbox WHERE destination = %s ORDER BY body"
        return [row for (row,) in self.database.connection.execute(sql, [destination])]

    def relay(self):
        variables = emulator.variables() | {"DATABASE_URL": f"{self.database.url}?sslmode=disable"}
        subprocess.run([INBOXCTL, "relay"], env=variables, check=True, capture_output=True)

    @with_each_publisher
    def test_a_message_is_sent_if_and_only_if_its_handler_commits(self, publisher):
        queue = Queue()
        good, bad = order((queue.url, "kept"), (queue.arn, {"too": 1})), order((queue.url, "lost"), ends="fails")
        for _ in range(2):
            self.assertEqual(publisher.deliver([bad, good]), [bad["messageId"]])
        self.assertEqual(bodies(queue), ["kept", '{"too":1}'])
        self.assertEqual(self.rows(queue.arn), ["sent", "sent"])
        self.assertEqual(len(publisher.gateway.requests), 1)

    @with_each_publisher
    def test_another_transaction_publishes_and_a_send_before_its_commit_does_no_harm(self, publisher):
        queue = Queue()
        publisher.invoke({"outside": {"publish": [(queue.url, "lost")], "ends": "fails"}})
        publisher.invoke({"outside": {"publish": [(queue.url, "kept")]}})
        self.assertEqual(bodies(queue), ["kept"])

    @with_each_publisher
    def test_the_attributes_the_id_the_delay_and_the_trace_go_along(self, publisher):
        queue = Queue()
        attributes = {"kind": "tea's \0 ? %s $1 :x \\u0000", "cups": 2}
        message = order((queue.url, "now", {"attributes": attributes}), (queue.url, "later", {"delay_seconds": 600, "fresh_id": True}))
        message["attributes"]["AWSTraceHeader"] = TRACE
        publisher.deliver([message])
        [now], (later_id, now_id) = queue.drain(), self.rows(queue.arn, "id")
        self.assertEqual(
            {name: tuple(it.values()) for name, it in now["messageAttributes"].items()},
            {"kind": ("String", "tea's \ufffd ? %s $1 :x \\u0000"), "cups": ("Number", "2"), "inbox-id": ("String", now_id)},
        )
        [entries] = publisher.gateway.entries("SendMessageBatch")
        self.assertEqual([entry.get("DelaySeconds") for entry in entries], [None, 600])
        # The emulator drops the trace of a batch's entry.
        self.assertEqual(entries[0]["MessageSystemAttributes"], {"AWSTraceHeader": {"DataType": "String", "StringValue": TRACE}})
        self.assertEqual((now_id[:4], UUID(later_id).version, later_id < "1"), ("ffff", 7, True))

    @with_each_publisher
    def test_values_that_json_lacks_are_written_as_users_expect(self, publisher):
        queue = Queue()
        publisher.deliver([order((queue.url, "rich"), (queue.url, "nul \0 half \ud800 \U0001f375"), (queue.url, ["\0", "\\ud800"]))])
        rich, text, escapes = bodies(queue)
        self.assertEqual((text, escapes), ("nul \ufffd half \ufffd \U0001f375", r'["\u0000","\\ud800"]'))
        others = {"id": str(UUID(int=1)), "tax": "0.10", "price": {"netAmount": "19.90"}}
        expected = {
            "node": {"at": "1970-01-01T00:00:00.000Z", "tags": ["a"], "by": {"half": "a\ufffd"}},
            "python": {"at": "1970-01-01T00:00:00+00:00", "tags": ["a", "b"], "by": {"half": "a\ufffd"} | others},
        }
        self.assertEqual(json.loads(rich), {"large": 12345678901234567890} | expected[publisher.language])

    @with_each_publisher
    def test_what_could_never_be_sent_fails_its_handler_with_the_fix(self, publisher):
        queue = "arn:aws:sqs:eu-central-1:000000000000:never"
        mistakes = {
            "the URL or the ARN": ("secret", queue),
            "give the message a group": (f"{queue}.fifo", "secret"),
            "15 minutes at most": (queue, "secret", {"delay_seconds": 10**12}),
            "must be a whole number": (queue, "secret", {"delay_seconds": "1; SELECT"}),
            "at most 1024 bytes": (queue, 200 * "secret", {"maximum_message_size": 1024}),
            "have 1200002 bytes, but a message can have at most 1048576": (queue, 200_000 * "secret"),
            "have 1200016 bytes, but a message can have at most 1048576": (queue, "secret", {"attributes": {"big": 200_000 * "secret"}}),
            "attributes are texts": (queue, "secret", {"attributes": {"secret": True}}),
            "cannot be written as JSON": (queue, "NaN"),
            "dely": (queue, "secret", {"dely": 1}),
        }
        self.assertEqual(len(publisher.deliver([order(it) for it in mistakes.values()])), len(mistakes))
        for fix in mistakes:
            self.assertIn(fix, publisher.logged())
        self.assertNotRegex(publisher.logged(), "secret|c2VjcmV0")

    @with_each_publisher
    def test_requests_are_as_full_as_their_number_and_their_size_allow(self, publisher):
        small, large = Queue(), Queue()
        publisher.deliver([order(*[(small.url, n) for n in range(105)], *3 * [(large.url, 400_000 * "x")])])
        self.assertEqual(sorted(map(len, publisher.gateway.entries("SendMessageBatch"))), [1, 2, 5, *10 * [10]])
        self.assertEqual(self.rows(small.arn) + self.rows(large.arn), 108 * ["sent"])

    @with_each_publisher
    def test_a_topic_gets_its_messages(self, publisher):
        queue, fifo = Queue(), Queue(is_fifo=True)
        topic, ordered = emulator.topic(queue, is_raw=True), emulator.topic(fifo, is_raw=True)
        publisher.deliver([order((topic, "tea", {"attributes": {"cups": 2}}), *[(ordered, n, {"group": 7}) for n in range(3)])])
        [tea] = queue.drain()
        attributes = {name: it["stringValue"] for name, it in tea["messageAttributes"].items()}
        self.assertEqual((tea["body"], attributes), ("tea", {"cups": "2", "inbox-id": self.rows(topic, "id")[0]}))
        self.assertEqual(bodies(fifo), ["0", "1", "2"])

    @with_each_publisher
    def test_a_group_keeps_its_order_and_what_waited_goes_first(self, publisher):
        queue = Queue(is_fifo=True)
        self.database.connection.execute("SELECT lambda_inbox.publish(%s, 'earlier', group_id => 'a')", [queue.arn])
        publisher.deliver([order(*[(queue.url, n, {"group": "a"}) for n in range(12)], (queue.url, "other", {"group": "b"}))])
        records = [it for it in queue.drain() if it["attributes"]["MessageGroupId"] == "a"]
        self.assertEqual([it["body"] for it in records], ["earlier", *map(str, range(12))])
        self.assertEqual(records[1]["attributes"]["MessageDeduplicationId"], records[1]["messageAttributes"]["inbox-id"]["stringValue"])
        self.assertEqual(list(map(len, publisher.gateway.entries("SendMessageBatch"))), [2, *12 * [1]])

    @with_each_publisher
    def test_a_refused_message_holds_up_its_group_alone_and_is_parked_at_last(self, publisher):
        queue = Queue(is_fifo=True)
        bad, behind, other = [(queue.url, body, {"group": group}) for body, group in [("1 secret \1", "a"), ("2", "a"), ("3", "b")]]
        self.assertEqual(publisher.deliver([order(bad, behind, other)]), [])
        self.assertEqual(self.rows(queue.arn, "status, refusals"), ["waiting 1", "waiting 0", "sent 0"])
        self.assertRegex(publisher.logged(), "outbox message not sent.*InvalidMessageContents")
        again = "UPDATE lambda_inbox.outbox SET refusals = 4, due_at = now() WHERE destination = %s AND refusals = 1"
        self.database.connection.execute(again, [queue.arn])
        publisher.deliver([order((queue.url, "4", {"group": "a"}))])
        self.assertEqual(self.rows(queue.arn), ["parked", "waiting", "sent", "waiting"])
        self.assertIn("outbox message parked", publisher.logged())
        self.assertNotIn("secret", publisher.logged())

    @with_each_publisher
    def test_a_message_that_spoils_a_request_harms_no_other(self, publisher):
        queue = Queue()
        publisher.gateway.fault = lambda request: b"spoils" in request and (400, "InvalidParameterValue")
        publisher.deliver([order((queue.url, "good"), (queue.url, "spoils"))])
        self.assertEqual(self.rows(queue.arn, "status, refusals"), ["sent 0", "waiting 1"])

    @with_each_publisher
    def test_a_missing_right_or_queue_is_not_the_fault_of_the_message(self, publisher):
        queue = Queue()
        publisher.gateway.fault = lambda request: b"denied" in request and (400, "AccessDeniedException")
        self.assertEqual(publisher.deliver([order((queue.url, "denied"), (f"{queue.arn}-gone", "tea"))]), [])
        self.assertEqual(self.rows(queue.arn, "status, refusals") + self.rows(f"{queue.arn}-gone", "status, refusals"), 2 * ["waiting 0"])

    def test_if_sqs_hangs_the_batch_is_done_and_the_relay_sends_later(self):
        queue = Queue()

        @with_each_publisher
        def hang(self, publisher):
            publisher.never_answer()
            self.assertEqual(publisher.deliver([order((queue.url, publisher.name))]), [])
            self.assertIn("AWS does not answer", publisher.logged())

        self.database.connection.execute("TRUNCATE lambda_inbox.outbox")
        hang(self)
        still_open = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND state LIKE 'idle in trans%'"
        self.assertEqual((self.database.one(still_open), self.rows(queue.arn, "status, refusals")), (0, 4 * ["waiting 0"]))
        self.database.connection.execute("UPDATE lambda_inbox.outbox SET due_at = now()")
        self.relay()
        self.assertCountEqual(bodies(queue), [it.name for it in self.publishers])

    def test_beside_the_relay_each_message_is_sent_once_and_in_order(self):
        plain, fifo = Queue(), Queue(is_fifo=True)

        @with_each_publisher
        def publish(self, publisher):
            for n in range(10):
                body = f"{publisher.name} {n}"
                self.assertEqual(publisher.deliver([order((plain.url, body), (fifo.url, body, {"group": "all"}))]), [])

        self.database.connection.execute("TRUNCATE lambda_inbox.outbox")
        with ThreadPoolExecutor() as threads:
            publishing = threads.submit(publish, self)
            while not publishing.done():
                self.relay()
        publishing.result()
        self.relay()
        committed = self.database.one("SELECT array_agg(body ORDER BY position) FROM lambda_inbox.outbox WHERE position > 0")
        self.assertEqual((len(committed), bodies(fifo)), (40, committed))
        self.assertCountEqual(bodies(plain), committed)

    def test_without_a_client_for_it_a_message_waits_and_one_warning_says_so(self):
        publishers = [Publisher(*way, self.database.url, ["sqs"], pause=None) for way in [("node", "pg"), ("python", "psycopg")]]
        for publisher in publishers:
            self.addCleanup(publisher.stop)
        for publisher in publishers:
            with self.subTest(publisher.name):
                queue = Queue()
                topic, far = queue.arn.replace(":sqs:", ":sns:"), queue.arn.replace(emulator.REGION, "us-east-2")
                for _ in range(2):
                    publisher.deliver([order((topic, "waits"), (far, "waits"), (queue.url, "goes")), order(ends=60) | {"receiptHandle": "r"}])
                self.assertEqual((bodies(queue), self.rows(topic) + self.rows(far)), (2 * ["goes"], 4 * ["waiting"]))
                self.assertEqual(publisher.logged().count("set the option sns to a client for eu-central-1"), 1)
                self.assertEqual(publisher.logged().count("backoff requires the options"), 1)
                self.assertEqual({name for name, _ in publisher.gateway.requests}, {"SendMessageBatch"})

    def test_a_bundle_finds_the_commands_for_a_bare_client(self):
        queue, folder = Queue(), Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, folder)
        (folder / "node_modules").symlink_to(MODULES)
        variables = os.environ | emulator.variables() | {"DATABASE_URL": self.database.url, "QUEUE": queue.url}
        # In the ES format `require` cannot load an SDK that was left outside.
        for name, options in ("inside.cjs", []), ("outside.mjs", ["--format=esm", "--external:@aws-sdk/*", "--external:pg"]):
            esbuild = [f"{MODULES}/.bin/esbuild", "--bundle", "--platform=node", "--log-level=error", f"--outfile={name}", *options]
            subprocess.run(esbuild, input=BUNDLED, text=True, cwd=folder, check=True)
            subprocess.run(["node", name, name], cwd=folder, env=variables, check=True, capture_output=True)
        self.assertEqual(bodies(queue), ["inside.cjs", "outside.mjs"])
