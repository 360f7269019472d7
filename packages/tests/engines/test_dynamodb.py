"""The inbox on DynamoDB, on MiniStack behind the proxy of tests/dynamodb."""

import json
import os
import subprocess
import sys
import textwrap
import time
import unittest
import uuid
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from types import SimpleNamespace
from urllib.request import Request, urlopen

from support import ROOT, Consumer, conformance, emulator, record, sqs_cases
from support.create_inbox import Function, for_each, ids, message
from support.manual import marked
from support.responses import cases_for, check_case, variables_of
from support.waiting import wait_until

QUOTED = "QUOTED-FROM-THE-BODY"


def call(url, method, body=None, **headers):
    with urlopen(Request(url, None if body is None else json.dumps(body).encode(), headers, method=method)) as response:
        return json.load(response)


def ask(url, operation, **request):
    return call(url, "POST", request, **{"X-Amz-Target": f"DynamoDB_20120810.{operation}"})


def create_table(url, name):
    key = {"KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}], "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}]}
    ask(url, "CreateTable", TableName=name, BillingMode="PAY_PER_REQUEST", **key)


def received(times, *records):
    return [it | {"attributes": it["attributes"] | {"ApproximateReceiveCount": str(times)}} for it in records]


def one_of_each_language(function):
    return function.client == "plain"


class OnDynamoDB(Function):
    """A process of dynamodb.js or dynamodb.py, with a table of keys of its own."""

    def __init__(self, language, client, database, more_variables=None):
        self.language, self.client, self.database, self.url, self.table = language, client, database, database.url, uuid.uuid4().hex
        create_table(self.url, self.table)
        variables = {name: "" for name in os.environ if name.startswith("LAMBDA_INBOX_")} | emulator.variables(self.url)
        variables |= {"AWS_ENDPOINT_URL_DYNAMODB": self.url, "AWS_LAMBDA_LOG_LEVEL": "debug", "LAMBDA_INBOX_DYNAMODB_TABLE": self.table}
        self.consumer = Consumer(language, client, "", function="payments", program="dynamodb", variables=variables | (more_variables or {}))

    def invoke(self, event, still_clock=True, **setup):
        """On the real clock, the package would repeat a request that the emulator answers slowly."""
        return super().invoke(event, still_clock=still_clock, **setup)

    def forget(self, reads=(), writes=(), **plan):
        self.printed, self.log_begins = [], len(self.consumer.logged())
        call(f"{self.url}/{self.table}", "PUT", {"script": {"BatchGetItem": reads, "TransactWriteItems": writes}, **plan})

    def outcomes(self, *records, **setup):
        """Delivers the records, and checks that the response agrees with the log."""
        back = self.deliver(*records, **setup)
        outcomes = [self.report(it)["outcome"] for it in records]
        assert back == [id for id, it in zip(ids(*records), outcomes) if it not in ("processed", "duplicate", "ignored")], self.logged()
        return outcomes

    def item(self, id, table=None):
        return ask(self.url, "GetItem", TableName=table or self.table, Key={"id": {"S": id}}).get("Item")

    def effects(self, *records):
        return [int(item["n"]["N"]) if (item := self.item(id, "effects")) else 0 for id in ids(*records)]

    def ran(self):
        return [line["ran"] for line in self.lines("ran")]

    def seen(self):
        return call(f"{self.url}/{self.table}", "GET")

    def requests(self):
        return [self.seen()["requests"].get(it, 0) for it in ("BatchGetItem", "TransactWriteItems")]

    def metric(self, name):
        return sum(line.get(f"lambda_inbox.inbox.{name}", 0) for line in self.lines("_aws"))


class DynamoDB(unittest.TestCase):
    clients = (("node", "plain"), ("python", "plain"), ("python", "async"), ("node", "typed"), ("python", "typed"))

    @classmethod
    def setUpClass(cls):
        server = subprocess.Popen([sys.executable, "-B", ROOT / "tests/dynamodb/serve.py"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        cls.addClassCleanup(server.communicate)
        database = SimpleNamespace(url=server.stdout.readline().strip())
        create_table(database.url, "effects")
        cls.functions = [OnDynamoDB(*client, database) for client in cls.clients]
        cls.addClassCleanup(lambda: [function.stop() for function in cls.functions])

    @for_each(only=one_of_each_language)
    def test_no_message_runs_unless_lambda_reads_the_response(self, like):
        for case in cases_for("dynamodb"):
            function = OnDynamoDB(like.language, like.client, like.database, variables_of(case))
            self.addCleanup(function.stop)
            function.forget()
            healthy, failing = message(amount=1), record("<order/>")
            runs = check_case(self, case, function, function.consumer.process, healthy, failing)
            self.assertEqual(function.effects(healthy), [runs], case["name"])

    @for_each
    def test_each_answer_of_dynamodb_has_its_outcome(self, function):
        for case in json.loads((ROOT / "tests/dynamodb/answers.json").read_bytes()):
            one = message(amount=1)
            function.forget()
            if "before" in case:
                function.deliver(one if case["before"] == "same" else one | {"body": "{}"})
            function.forget(case.get("reads", []), case.get("writes", []))
            answer = function.invoke({"Records": [one]}, still_clock="silent" not in case.get("writes", []))
            report = {"outcome": "outage", "reason": answer["error"]} if "error" in answer else function.report(one)
            found = [report["outcome"], len(function.ran()), function.effects(one)[0] - ("before" in case), function.requests()]
            about = f"{case['name']}: {answer} {function.logged()}"
            self.assertEqual(found, [case[it] for it in ("outcome", "runs", "effects", "requests")], about)
            self.assertEqual(answer == {"batchItemFailures": []}, case["outcome"] in ("processed", "duplicate"), about)
            metric = {"duplicate": "duplicates", "mismatch": "mismatches", "outage": "outages"}.get(case["outcome"], case["outcome"])
            self.assertEqual(function.metric(metric), 1, about)
            self.assertNotIn(QUOTED, about)
            for part in case.get("says", []):
                self.assertIn(part, report["reason"])

    @for_each(only=one_of_each_language)
    def test_the_handlers_reads_keep_the_retries_of_the_sdk(self, function):
        function.forget(script={"GetItem": ["error:InternalServerError"]})
        self.assertEqual(function.outcomes(message("reads", table=function.table)), ["processed"])
        self.assertEqual(function.seen()["requests"]["GetItem"], 2)

    @for_each(only=one_of_each_language)
    def test_a_fraction_from_the_body_can_be_written(self, function):
        function.deliver(one := message("adds its amount", amount=19.99))
        self.assertEqual(function.item(one["messageId"], "effects")["n"], {"N": "19.99"})

    @for_each(only=lambda it: it.language == "node" or it.client == "async")
    def test_handlers_that_fill_in_one_object_each_get_their_own_write(self, function):
        function.forget(writes=["cancel:TransactionConflict"])
        function.deliver(*(batch := [message("fills in a shared object") for _ in range(3)]), options={"concurrency": 3})
        self.assertEqual(function.effects(*batch), [1, 1, 1])

    @for_each(only=lambda it: it.language == "node")
    def test_a_write_that_is_added_late_throws(self, function):
        self.assertEqual(function.outcomes(soon := message("adds a write late", isSoon=True)), ["failed"])
        function.forget()
        function.deliver(message("adds a write late"), message("wakes"))
        self.assertEqual((function.ran()[-1], function.metric("handler_warnings")), ("its catch", 1))
        function.deliver(*(batch := [message("fills a shared list again") for _ in range(2)]))
        self.assertEqual(function.effects(soon, *batch), [0, 1, 1])

    @for_each(only=lambda it: it.language == "node")
    def test_the_sdk_still_corrects_a_wrong_clock(self, function):
        function.forget(writes=["error:InvalidSignatureException"])
        self.assertEqual((function.outcomes(one := message()), function.effects(one)), (["processed"], [1]))

    def test_the_functions_of_the_guide_charge_once(self):
        function = self.functions[0]
        modules = os.environ["LAMBDA_INBOX_NODE_MODULES"]
        env = os.environ | emulator.variables(function.url) | {"LAMBDA_INBOX_DYNAMODB_TABLE": function.table}
        env |= {"AWS_ENDPOINT_URL_DYNAMODB": function.url, "PYTHONPATH": str(ROOT / "packages/python"), "NODE_PATH": modules}

        def run(*command, code):
            return subprocess.run(command, input=code, env=env, text=True, stdout=subprocess.PIPE, check=True).stdout

        create_table(function.url, "accounts")
        ts, ts_test = marked("dynamodb-ts"), marked("dynamodb-ts-test")
        python, interest, test = marked("dynamodb-python"), marked("dynamodb-python-read"), marked("dynamodb-python-test")
        interest = f"@inbox.handler\ndef pay(message):\n{textwrap.indent(interest, '    ')}deliver_twice(pay, sqs_event({{'account': 'bob'}}))"
        run("node", code=run(f"{modules}/.bin/esbuild", "--loader=ts", "--format=cjs", code=f"{ts}{ts_test}chargesOnce();"))
        self.assertEqual(function.item("bob", "accounts")["balance"], {"N": "70"})
        run(sys.executable, "-B", code=f"{python}{test}accounts.put_item(Item={{'id': 'bob', 'balance': 200}})\n{interest}")
        self.assertEqual(function.item("bob", "accounts")["balance"], {"N": "202"})

    @for_each
    def test_the_item_has_the_form_that_all_languages_read(self, function):
        (case, *_), runs = conformance("fingerprints"), set()
        for options, hours in ({}, 14 * 24 + 12), ({"retention": "1d 2h"}, 38):
            one, began = record(case["event"]["Records"][0]["body"], attributes={"a|b%": f"é|{hours}"}), int(time.time())
            function.deliver(one, options=options | {"attribute": "a|b%"})
            item = function.item(id := f"lambda-inbox|payments|a%7Cb%25|é|{hours}")
            runs.add(item.pop("run")["S"])
            self.assertEqual([item.pop(it)["S"] for it in ("function_name", "queue")], ["payments", one["eventSourceARN"]])
            self.assertRegex(at := item.pop("processed_at")["S"], r"^[\d-]{10}T[\d:]{8}Z$")
            for seconds in datetime.strptime(at, "%Y-%m-%dT%H:%M:%S%z").timestamp(), int(item.pop("expires_at")["N"]) - 3600 * hours:
                self.assertTrue(began <= seconds <= time.time())
            self.assertEqual(item, {"id": {"S": id}, "fingerprint": {"S": case["records"][0]["fingerprint"]}, "delivery": {"S": one["messageId"]}})
        self.assertEqual(len(runs), 2)
        self.assertIs(function.seen()["last"]["BatchGetItem"]["RequestItems"][function.table]["ConsistentRead"], True)
        self.assertEqual(function.warnings(), [])

    @for_each
    def test_a_duplicate_shows_whether_another_function_has_the_name(self, function):
        own = {"name": "one function reads two queues", "item": {"queue": {"S": "other"}}, "warns": False}
        for case in *json.loads((ROOT / "tests/conformance/names/dynamodb.json").read_bytes()), own:
            function.forget()
            function.deliver(one := message())
            item = function.item(f"lambda-inbox|payments|sqs|{one['messageId']}")
            ask(function.url, "PutItem", TableName=function.table, Item=item | case["item"])
            self.assertEqual(function.outcomes(one), ["duplicate"])
            self.assertEqual([function.metric("shared_names"), len(function.warnings())], [case["warns"]] * 2, case["name"])

    def test_each_client_knows_the_keys_and_bodies_that_another_has_stored(self):
        def order(id, amount):
            return record(json.dumps({"Type": "Notification", "MessageId": "n", "TopicArn": "t", "Message": json.dumps({"id": id, "n": amount})}))

        options = {"table": self.functions[0].table, "key": "/id", "unwrap": ["sns"]}
        for function in self.functions:
            function.forget()
        for id, function in enumerate(self.functions, 1):
            self.assertEqual(function.outcomes(order(id, 1), options=options), ["processed"])
            self.assertEqual(self.functions[id - 3].outcomes(order(id, 1), order(id, 2), options=options), ["duplicate", "mismatch"])

    @for_each(only=one_of_each_language)
    def test_odd_ids_have_the_keys_that_postgres_would_store(self, function):
        for attribute, cases in sqs_cases(function.language).items():
            # test_conformance.py has all cases, without a table.
            for name, records, keys, poison in cases[::5]:
                texts = [it | {"body": it["body"] or ""} for it in records]
                back = function.deliver(*texts, options={"attribute": attribute, "json": False, "mismatch": "skip"})
                self.assertEqual(back, poison, name)
                for source, id in keys:
                    self.assertTrue(function.item(f"lambda-inbox|payments|{source.replace('%', '%25').replace('|', '%7C')}|{id}"), name)

    @for_each
    def test_an_item_of_an_earlier_release_tells_a_copy_from_another_body(self, function):
        item = json.loads((ROOT / "tests/conformance/stored/dynamodb_key.json").read_bytes())
        ask(function.url, "PutItem", TableName=function.table, Item=item)
        for amount, outcome in (30, "duplicate"), (31, "mismatch"):
            self.assertEqual(function.outcomes(message(amount=amount) | {"messageId": "old"}), [outcome])

    @for_each
    def test_an_expired_item_without_a_fingerprint_is_a_duplicate(self, function):
        one = message()
        item = {"id": {"S": f"lambda-inbox|payments|sqs|{one['messageId']}"}, "expires_at": {"N": "1"}}
        ask(function.url, "PutItem", TableName=function.table, Item=item)
        self.assertEqual(function.outcomes(one), ["duplicate"])

    @for_each
    def test_a_second_copy_in_the_batch_runs_only_if_the_first_has_not_committed(self, function):
        function.forget(writes=["error:ValidationException"])
        batch = [message(id="copy"), message(id="copy"), message(id="copy"), message(id="copy", amount=2)]
        self.assertEqual(function.outcomes(*batch, options={"key": "/id"}), ["failed", "processed", "duplicate", "mismatch"])
        self.assertEqual((function.ran(), function.effects(*batch)), (ids(*batch[:2]), [0, 1, 0, 0]))
        self.assertEqual(function.deliver(*batch, options={"key": "/id", "mismatch": "skip"}), [])

    @for_each
    def test_a_message_that_is_not_done_stops_only_its_own_group(self, function):
        function.forget(writes=["lose", "error:ValidationException"])
        batch = [message(group="a"), message(group="b"), message("fails", "b"), *(message(group=it) for it in "abcc")]
        self.assertEqual(function.outcomes(*batch), ["unknown", "processed", "failed", "not_started", "not_started", "processed", "processed"])
        self.assertEqual(function.ran(), ids(*batch[:3], *batch[5:]))

    @for_each
    def test_the_writes_of_a_handler_that_was_stopped_are_never_sent(self, function):
        batch = [message("hangs"), message("wakes"), message()]
        self.assertEqual(function.outcomes(*batch, seconds=5), ["failed", "processed", "processed"])
        self.assertIn("stopped after", function.report(batch[0])["reason"])
        self.assertEqual((function.effects(*batch), function.requests()), ([0, 1, 1], [1, 2]))

    @for_each
    def test_no_request_is_repeated_after_its_turn(self, function):
        function.forget(writes=["silent"])
        with ThreadPoolExecutor() as threads:
            outcomes = threads.submit(function.outcomes, *(message() for _ in range(3)), seconds=5)
            wait_until(lambda: function.requests()[1])
            function.consumer.end_wait()
            self.assertEqual(outcomes.result(), ["unknown", "processed", "processed"])
        function.forget()
        self.assertEqual((function.outcomes(message(), seconds=0.9), function.ran()), (["not_started"], []))

    @for_each
    def test_finished_messages_are_acknowledged_first(self, function):
        function.deliver(finished := message())
        self.assertEqual(function.outcomes(*received(3, message(), finished), message()), ["not_started", "duplicate", "processed"])

    @for_each(only=lambda it: it.language == "node" or it.client == "async")
    def test_messages_run_at_once_and_copies_among_them_have_one_effect(self, function):
        function.forget(conflicts=True)
        batch = [message("waits", id="first"), message("wakes", id="second"), *(message(id="raced") for _ in range(3))]
        self.assertEqual(function.deliver(*batch, options={"key": "/id"}, variables={"LAMBDA_INBOX_CONCURRENCY": "5"}), [], function.logged())
        self.assertEqual((sum(function.effects(*batch)), function.metric("duplicates")), (3, 2))

    @for_each(only=one_of_each_language)
    def test_more_than_a_hundred_keys_are_read_in_parts(self, function):
        batch = [message() for _ in range(101)]
        self.assertEqual((function.deliver(*batch, seconds=120), function.deliver(*batch)), ([], []))
        self.assertEqual((function.ran(), function.requests()), (ids(*batch), [4, 101]))

    @for_each
    def test_a_wrong_result_stores_nothing_and_names_the_fix(self, function):
        cases = [
            *((message("returns", **it), "or [] if") for it in ({}, {"value": ""}, {"value": {"TransactItems": []}})),
            *((message("returns", value=[it]), "write 1 must be") for it in (None, [], {"PutRequest": {}}, {"Put": {}, "Delete": {}})),
            (message("forgets an await"), "write 2 must be"),
            *([(message("leaves a writer running"), "could still add to it")] if function.language == "python" else []),
            (message("misspells its condition"), "conditionExpression" if function.language == "node" else "ParamValidationError"),
            (message("returns", value=[{"Delete": {"Key": {}}}]), "no TableName" if function.language == "node" else "ParamValidationError"),
            (message("writes many", count=100), "at most 99"),
            (message("has a false condition"), "write 2 (table effects): ConditionalCheckFailed"),
            (message("has a wrong value"), f"this client takes {'plain' if function.client == 'plain' else 'typed'} values"),
        ]
        good = [message("returns", value=[]), message("writes many", count=99)]
        for outcome in "processed", "duplicate":
            self.assertEqual(function.outcomes(*(it for it, _ in cases), *good), ["failed"] * len(cases) + [outcome] * 2, function.logged())
        for one, fix in cases:
            self.assertIn(fix, function.report(one)["reason"])
            self.assertEqual(function.effects(one), [0])
        self.assertNotIn("4.242e", function.logged())

    @for_each
    def test_poison_harms_no_other_message(self, function):
        fitting = {"id": "x" * (2048 - len("lambda-inbox|payments||") - 3 * 512), "act": " "}
        batch = [message(**fitting | {"id": "é" + fitting["id"][1:]}), message(id=1), message(id=2, act="is poison"), record("{")]
        batch += [message(**fitting), message(Service="Amazon S3", Event="s3:TestEvent")]
        outcomes = function.outcomes(*batch, options={"schema": True, "key": {"pointer": "/id", "scope": "%" * 512}})
        self.assertEqual(outcomes, ["poison"] * 4 + ["processed", "ignored"], function.logged())
        self.assertIn("2,048 bytes", function.report(batch[0])["reason"])

    @for_each
    def test_a_write_that_is_not_allowed_lets_its_neighbours_finish(self, function):
        function.forget(writes=["error:AccessDeniedException"])
        self.assertEqual((function.outcomes(message(), message()), function.metric("outages")), (["not_started", "processed"], 1))

    def test_a_handler_can_ask_for_a_pause(self):
        for function in filter(one_of_each_language, self.functions):
            function.forget()
            queue = emulator.Queue(VisibilityTimeout=600)
            queue.send(message("asks for a pause")["body"])
            self.assertEqual(function.outcomes(*queue.receive(), options={"sqs": emulator.endpoint()}), ["failed"])
            self.assertTrue(emulator.client("sqs").receive_message(QueueUrl=queue.url, WaitTimeSeconds=10).get("Messages"), function.logged())

    @for_each
    def test_the_test_helper_fails_a_delivery_after_its_handler(self, function):
        one = message()
        self.assertEqual(function.invoke({"Records": [one]}, form="test"), ["failed", "processed"])
        self.assertEqual((function.ran(), function.effects(one)), (ids(one, one), [1]))

    @for_each(only=one_of_each_language)
    def test_other_sources_are_refused_by_name(self, function):
        for topic, name in {"kinesis": "Kinesis", "dynamodb": "a DynamoDB stream", "kafka": "Kafka", "rabbitmq": "RabbitMQ", "activemq": "ActiveMQ"}.items():
            self.assertIn(f"only events of SQS, and this one is from {name}", function.invoke(conformance(topic)[0]["event"])["error"])
        self.assertEqual(function.requests(), [0, 0])

    @for_each(only=one_of_each_language)
    def test_what_cannot_work_is_refused_at_the_start_with_its_fix(self, function):
        own = {
            "node": [({"client": "bare"}, "new DynamoDB()"), ({"client": "bare document"}, "DynamoDBDocument.from")],
            "python": [
                *(({"client": it}, 'boto3.resource("dynamodb")') for it in ("table", "sqs")),
                ({"options": {"concurrency": 2}}, "async def"),
                ({"client": "async plain", "options": {"concurrency": 2}}, "not thread safe"),
                ({"form": "with tx"}, "returns its writes"),
            ],
        }
        shared = [
            ({"options": {"sns": 1}}, 'no option "sns"'),
            ({"options": {"table": 7}}, "LAMBDA_INBOX_DYNAMODB_TABLE"),
            ({"variables": {"LAMBDA_INBOX_RETENTION": "14"}}, "such as 14d"),
            ({"variables": {"LAMBDA_INBOX_RETENTION_PER_CONSUMER": "a=1d"}}, "set LAMBDA_INBOX_RETENTION for"),
        ]
        for setup, fix in own[function.language] + shared:
            self.assertIn(fix, function.invoke(None, **setup).get("error", ""))
