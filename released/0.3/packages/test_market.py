"""What release 0.1.3 has added to the packages. If a test fails, fix the product: see released/README.md."""

import base64
import json
import os
import sys
import time
import uuid
from urllib.parse import unquote, urlsplit

from premises import HERE, QUEUE, TSC, WithDatabase, aws, command_of, emulator, new_folder, on_server, record, run

TOPIC = "arn:aws:sns:eu-central-1:111122223333:orders"
# The release has computed these. Tables and other services keep them, so a later release must agree.
IDEMPOTENCY_KEY = "764d6f71-298c-5384-948c-57949bedbd5f"
FINGERPRINT = (
    "01f807be3d96c7620393be5237a96de0dc7a1b5d5cf4f4423cd0406ae96a76264dd9ec55171205496958ef03fe5a9f173bae33f220aa2e0745ea141ba06044cfda"
)
LASTING_ID = "fffff647-50f9-7a31-8624-4a1d2891116b"


def order(name):
    return record(name, {"id": name})


def kafka(*records):
    """Each record is a key and a body."""
    topic = {"topic": "orders", "partition": 0, "timestamp": round(1000 * time.time()), "timestampType": "CREATE_TIME", "headers": []}
    encoded = [[base64.b64encode(text.encode()).decode() for text in pair] for pair in records]
    entries = [topic | {"offset": offset, "key": key, "value": body} for offset, (key, body) in enumerate(encoded)]
    return {"eventSource": "SelfManagedKafka", "records": {"orders-0": entries}}


class Queue:
    def __init__(self):
        self.sqs = aws("sqs")
        self.url = self.sqs.create_queue(QueueName=uuid.uuid4().hex, Attributes={"VisibilityTimeout": "3600"})["QueueUrl"]
        self.arn = self.sqs.get_queue_attributes(QueueUrl=self.url, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]

    def take(self):
        """The body and the attributes of the one new message."""
        wanted = {"MaxNumberOfMessages": 10, "MessageAttributeNames": ["All"], "WaitTimeSeconds": 20}
        [message] = self.sqs.receive_message(QueueUrl=self.url, **wanted)["Messages"]
        return {"body": message["Body"]} | {name: it["StringValue"] for name, it in message["MessageAttributes"].items()}


class Package:
    """The tests for both packages."""

    def load(self, name, **variables):
        return self.start(self.folder / f"{name}.{self.extension}", **variables)

    def market(self, **variables):
        market = self.load("market", **variables)
        market.invoke("migrate", {})
        return market

    def take_bookings(self):
        return self.column("WITH taken AS (DELETE FROM booking RETURNING *) SELECT what FROM taken ORDER BY place")

    def test_a_driver_an_adapter_and_an_orm_process_once_and_roll_a_failure_back(self):
        market, clients = self.market(), self.load("market_clients")
        for functions, name in [(market, "plain"), (market, "adapted"), *((clients, it) for it in self.clients)]:
            with self.subTest(name):
                for _ in range(2):
                    functions.deliver(name, order("fails"), order(name), record("misfit", {}), retried=("fails", "misfit"))
                self.assertEqual(self.take_bookings(), [name])
        self.assertIn("fails", self.column("SELECT message_id FROM lambda_inbox.inbox_failure"))

    def test_a_bulk_handler_gets_the_new_messages_and_only_the_bad_ones_are_retried(self):
        market = self.market()
        market.deliver("bulk", order("a"), order("b"))
        market.deliver("bulk", order("b"), order("c"), order("named"), order("d"), retried=("named",))
        self.assertEqual(self.take_bookings(), ["a b", "c d"])
        market.deliver("bulk", order("e"), order("fails"), order("f"), retried=("fails",))
        self.assertEqual(sorted(" ".join(self.take_bookings()).split()), ["e", "f"])

    def test_a_message_keeps_its_fields_and_each_option_its_key(self):
        market, body = self.market(), {"id": "o-1", "kind": "placed"}
        event = {"version": "0", "id": "e-1", "source": "shop", "detail-type": "Placed", "detail": body}
        message = record("m-1", {"Type": "Notification", "MessageId": "n-1", "TopicArn": TOPIC, "Message": json.dumps(event)}, group="g")
        for name, key in {
            "by_scope": ["placed", "o-1"],
            "by_attribute": ["refs", "r-m-1"],
            "by_sns": [TOPIC, "n-1"],
            "by_event": ["shop", "e-1"],
            "by_deduplication": ["payments.fifo/g", "d-m-1"],
            "by_function": ["own", "o-1+r-m-1"],
            "by_message": ["sqs", "m-1"],
        }.items():
            with self.subTest(name):
                market.deliver(name, message)
                market.deliver(name, message)
                [seen] = map(json.loads, self.take_bookings())
                self.assertEqual(seen["key"], key)
                self.assertEqual(self.column("SELECT lambda_inbox.has_committed('payments', %s, %s)", key[1], key[0]), [True])
        self.assert_has(seen, id="m-1", body=body, ref="r-m-1", group="g", receives=1, queue=f"{QUEUE}.fifo", has_time=True)
        self.assert_has(seen, sns=["n-1", TOPIC], event=["e-1", "shop", "Placed"], sent_at=int(message["attributes"]["SentTimestamp"]))
        self.assertEqual((json.loads(seen["text"]), seen["idempotency_key"]), (body, IDEMPOTENCY_KEY))

    def test_a_key_of_the_release_tells_a_copy_from_another_body(self):
        market = self.market()
        market.deliver("reporting", record("m-1", {"id": "o-1", "amount": 1, "at": 1}))
        self.database.execute("UPDATE lambda_inbox.inbox SET fingerprint = decode(%s, 'hex')", [FINGERPRINT])
        market.deliver("reporting", record("m-2", {"id": "o-1", "amount": 1, "at": 2}))
        other = record("m-3", {"id": "o-1", "amount": 2, "at": 1})
        market.deliver("reporting", other, retried=("m-3",))
        market.deliver("skipping", other)
        self.assertEqual(len(self.take_bookings()), 1)

    def test_a_group_waits_behind_a_stored_record_and_then_runs_in_order(self):
        market = self.market(LAMBDA_INBOX_OVERTAKE="off")
        market.invoke("stream", kafka(("bob", "tea"), ("ann", "poison"), ("ann", "cake")))
        self.assertEqual(self.take_bookings(), ["bob tea"])
        self.assertEqual(self.column("SELECT status FROM lambda_inbox.inbox_parked"), ["stored"] * 2)
        fixed = self.load("market", IS_FIXED="yes", LAMBDA_INBOX_PARK_AFTER_S="0")
        for _ in range(2):
            fixed.invoke("stream", {"lambdaInbox": "parked"})
        self.assertEqual(self.take_bookings(), ["ann poison", "ann cake"])

    def test_a_lasting_id_stays_the_same(self):
        market = self.market()
        self.database.execute("UPDATE lambda_inbox.outbox_salt SET salt = 'released'")
        market.deliver("stream", order("tea"))
        self.assertEqual(self.column("SELECT coalesce(attributes ->> 'inbox-id', id::text) FROM lambda_inbox.outbox"), [LASTING_ID])

    def test_what_has_committed_is_sent_at_once_or_by_the_schedule(self):
        queue, sns = Queue(), aws("sns")
        topic = sns.create_topic(Name=self.name)["TopicArn"]
        sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=queue.arn, Attributes={"RawMessageDelivery": "true"})
        variables = {"AWS_ENDPOINT_URL": emulator(), "QUEUE": queue.arn, "TOPIC": topic}
        market, outbox = self.market(**variables), self.load("market_outbox", **variables)
        for _ in range(2):
            outbox.deliver("one", order("fails"), order("tea"), retried=("fails",))
        first = queue.take()
        self.assert_has(first, body="tea", kind="invoice")

        # After a restore, the message runs again and publishes under the same id.
        self.database.execute("DELETE FROM lambda_inbox.inbox; DELETE FROM lambda_inbox.outbox")
        outbox.deliver("many", order("tea"))
        self.assertEqual(queue.take()["inbox-id"], first["inbox-id"])

        published = outbox.invoke("own", {"id": "cake"})
        sent = queue.take()
        self.assertEqual((json.loads(sent["body"]), sent["inbox-id"]), ({"id": "cake"}, published))

        self.database.execute("DELETE FROM lambda_inbox.outbox")
        self.database.execute("SELECT lambda_inbox.publish(%s, 'left')", [queue.arn])
        self.assert_has(market.invoke("prune", {"relay": {}})["outbox"], sent=1, parked=0, oldest_seconds=0)
        self.assert_has(queue.take(), body="left")

    def test_writes_to_dynamodb_happen_once(self):
        dynamodb = aws("dynamodb")
        accounts, keys, other_keys = tables = [f"{self.name}_{n}" for n in range(3)]
        for table in tables:
            dynamodb.create_table(
                TableName=table,
                BillingMode="PAY_PER_REQUEST",
                AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
                KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
            )

        def item(table, name):
            return dynamodb.get_item(TableName=table, Key={"id": {"S": name}}, ConsistentRead=True)["Item"]

        dynamodb.put_item(TableName=accounts, Item={"id": {"S": "ann"}, "balance": {"N": "100"}})
        # As the release has stored it for the amount 30, but it expires in 2100.
        old = json.loads((HERE.parent / "dynamodb_key.json").read_bytes())
        dynamodb.put_item(TableName=keys, Item=old)
        variables = {"ACCOUNTS": accounts, "LAMBDA_INBOX_DYNAMODB_TABLE": keys, "OTHER_KEYS": other_keys}
        functions = self.load("market_dynamodb", DATABASE_URL="", AWS_ENDPOINT_URL=emulator(), **variables)
        batch = [record(name, {"amount": amount}) for name, amount in {"old": 30, "new": 20, "nothing": 0, "too-much": 500}.items()]
        for copy in "m-1", "m-2":
            functions.deliver("plain", *batch, retried=("too-much",))
            functions.deliver("typed", record(copy, {"id": "o-1", "amount": 5}))
        functions.deliver("plain", record("old", {"amount": 31}), retried=("old",))
        self.assertEqual(item(accounts, "ann")["balance"], {"N": "75"})
        for table, key, days in (keys, "sqs|new", 14), (other_keys, "/id|o-1", 20):
            stored = item(table, f"lambda-inbox|payments|{key}")
            self.assertLessEqual(old.keys(), stored.keys())
            self.assertEqual((int(stored["expires_at"]["N"]) - time.time()) // 86_400, days)

    def test_functions_log_in_with_a_secret(self):
        server = urlsplit(self.url)
        login = {"username": unquote(server.username), "password": unquote(server.password or "unused")}
        market = self.market(
            DATABASE_URL="",
            AWS_ENDPOINT_URL=emulator(),
            LAMBDA_INBOX_DB_SECRET_ARN=aws("secretsmanager").create_secret(Name=self.name, SecretString=json.dumps(login))["ARN"],
            LAMBDA_INBOX_DB_HOST=server.hostname,
            LAMBDA_INBOX_DB_PORT=str(server.port or 5432),
            LAMBDA_INBOX_DB_NAME=self.name,
            LAMBDA_INBOX_DB_TLS="disable",
            LAMBDA_INBOX_CONNECTIONS="3",
            LAMBDA_INBOX_SCHEMA="branch",
        )
        market.deliver("plain", order("tea"))
        self.assertEqual(self.column("SELECT message_id FROM branch.inbox"), ["tea"])

    def test_the_migration_runs_the_script_of_its_event_and_grants_a_role(self):
        on_server(f"CREATE ROLE {self.name}")
        self.addCleanup(self.database.execute, f"DROP OWNED BY {self.name}; DROP ROLE {self.name}")
        market = self.load("market", LAMBDA_INBOX_CONSUMER_ROLES=self.name)
        answer = market.invoke("migrate", {"sql": "INSERT INTO booking VALUES ('from the event')"})
        self.assert_has(answer, schema="lambda_inbox", before=0, roles=[self.name], layout="keyed", partitions_created=[])
        self.assertGreaterEqual(answer["after"], 18)
        self.assertEqual(self.take_bookings(), ["from the event"])
        self.assertEqual(self.column("SELECT has_table_privilege(%s, 'lambda_inbox.inbox', 'INSERT')", self.name), [True])

    def test_the_function_and_the_command_prune_only_old_keys(self):
        market = self.market(AWS_LAMBDA_FUNCTION_NAME="market")
        market.deliver("plain", order("a"), order("b"), order("new"))
        self.make_old("a")
        self.assert_has(market.invoke("prune", {"dry_run": True}), rows=1, dry_run=True)
        answer = market.invoke("prune", {})
        self.assert_has(answer, rows=1, dry_run=False, finished=True, stopped=None)
        self.assertLessEqual({"oldest_seconds", "warnings"}, answer.keys())
        self.assertIn('"lambda_inbox.prune.parked_records"', market.log)

        self.make_old("b")
        prune = [*command_of(self.language), "prune", "--consumer", "payments", "--retention", "28d", "--source-retention", "18d"]
        for flags, left in (["--dry-run"], ["b", "new"]), ([], ["new"]):
            run(self.folder, *prune, *flags, DATABASE_URL=self.url)
            self.assertEqual(self.column("SELECT message_id FROM lambda_inbox.inbox ORDER BY 1"), left)

    def test_the_command_prints_a_statement_and_the_script_for_citus(self):
        with self.database.transaction():
            self.database.execute(run(self.folder, *command_of(self.language), "migrate", "--print-statement"))
        self.assertEqual(self.column("SELECT max(version) >= 18 FROM lambda_inbox.migration"), [True])
        self.assertIn("citus", run(self.folder, *command_of(self.language), "migrate", "--print-citus").lower())

    def test_a_users_test_passes(self):
        self.load("market_trial").invoke("trial", {})


class Node(Package, WithDatabase):
    language, extension, clients = "typescript", "cjs", ("on_drizzle", "on_knex")

    @classmethod
    def setUpClass(cls):
        programs = [it.name for it in HERE.glob("market*.?ts")]
        cls.folder = new_folder(*programs)
        run(cls.folder, *TSC, *programs)

    def test_each_name_is_exported(self):
        run(self.folder, "node", "market_names.mjs")


class Python(Package, WithDatabase):
    language, extension, clients = "python", "py", ("on_sqlalchemy", "on_asyncio")

    @classmethod
    def setUpClass(cls):
        cls.programs = [it.name for it in HERE.glob("market*.py")]
        cls.folder = new_folder(*cls.programs)

    def test_each_name_is_exported(self):
        run(self.folder, sys.executable, "market_names.py")

    def test_mypy_accepts_the_programs(self):
        # boto3 has no types.
        options = ["--strict", "--cache-dir", os.devnull, "--follow-imports=silent", "--disable-error-code=import-untyped"]
        run(self.folder, sys.executable, "-m", "mypy", *options, *self.programs)
