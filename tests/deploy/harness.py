"""What the tests of SAM, CDK and Terraform share: a new project outside of the checkout, and the proof that its deployment works.

scripts/dev/test-deploy starts the MiniStack and the Postgres that they need. localstack/README.md says what the emulator cannot show.
"""

import json
import pathlib
import re
import sys
import time
import unittest
import uuid

from project import ROOT, Project, aws

sys.path.append(str(ROOT / "tests/template"))

from against_the_list import LIST, differences

__all__ = ["ROOT", "Case", "Project", "aws"]

PATIENCE_SECONDS = 120


class Case(unittest.TestCase):
    def init(self, language: str, tool: str, source: str = "sqs", origin: str = "git", store: str = "postgres") -> Project:
        """Installs lambda-inbox from `git` or from its `packages`, and runs `init` in an empty folder.

        Then it runs the first two commands that `init` has printed, which install the dependencies and run the project's tests.
        """
        project = Project(language, origin, self.addCleanup, store)
        project.init(tool, source)
        project.install_and_test()
        project.fit_to_the_emulator()
        return project

    def stream(self, project: Project, source: str) -> str:
        """Creates a stream of `kinesis` or `dynamodb`, as a team has one. Returns its ARN."""
        if source == "kinesis":
            aws("kinesis").create_stream(StreamName=project.name, ShardCount=1)
            return aws("kinesis").describe_stream(StreamName=project.name)["StreamDescription"]["StreamARN"]
        return aws("dynamodb").create_table(
            TableName=project.name,
            KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
            BillingMode="PAY_PER_REQUEST",
            StreamSpecification={"StreamEnabled": True, "StreamViewType": "NEW_IMAGE"},
        )["TableDescription"]["LatestStreamArn"]

    def assert_has_the_list(self, resources, source: str, also=(), store="postgres"):
        """See `differences`."""
        self.assertEqual(differences(resources, source, also, store), [])

    def assert_books_once_and_prunes(self, project: Project, source_arn: str, prune_function: str):
        self.assert_books_once(project, source_arn)
        self.assert_prunes(project, prune_function, "fifoKeyRetention" if source_arn.endswith(".fifo") else "keyRetention")
        self.assert_an_unsent_message_is_noticed(project, prune_function)
        if project.language == "typescript" and ":sqs:" in source_arn:
            self.assert_an_error_names_its_line(project, consumer_of(source_arn))

    def assert_an_error_names_its_line(self, project: Project, consumer: str):
        """The database refuses the handler's INSERT."""
        lines = (project.folder / "src/handler.ts").read_text().splitlines()
        (number,) = (number for number, line in enumerate(lines, 1) if "INSERT INTO payment" in line)
        project.database.query("ALTER TABLE payment ADD CHECK (id <> 'refused')")
        source = {"eventSource": "aws:sqs", "eventSourceARN": "arn:aws:sqs:eu-central-1:000000000000:payments"}
        self.invoke(consumer, {"Records": [source | {"messageId": "m-1", "body": payment("refused"), "attributes": {}}]})
        self.wait_for(consumer, "An error with its line", lambda: f"src/handler.ts:{number}:" in logs(consumer))

    def assert_books_once(self, project: Project, source_arn: str):
        """The payment p-1 is delivered twice, and p-2 after it."""
        consumer = consumer_of(source_arn)

        def booked():
            return project.database.query("SELECT id, account, amount FROM payment ORDER BY id")

        service = source_arn.split(":")[2]
        send = {"sqs": send_to_queue, "kinesis": put_record, "dynamodb": put_item}[service]
        send(source_arn, "p-1")
        self.wait_for(consumer, "The first booking", booked)
        if service == "dynamodb":
            # A second write would be another change. Only Lambda repeats a record, so the test does what Lambda would do.
            self.invoke(consumer, {"Records": records_of(source_arn)})
        else:
            send(source_arn, "p-1")
        send(source_arn, "p-2")
        self.wait_for(consumer, "The booking of p-2", lambda: ("p-2", "ann", 30) in booked())
        if service == "sqs":
            self.wait_for(consumer, "The deletion of all messages", lambda: is_empty(source_arn))
        self.assertEqual(booked(), [("p-1", "ann", 30), ("p-2", "ann", 30)])

    def assert_books_once_on_dynamodb(self, queue_arn: str):
        """Two payments of 30 arrive in three messages. The account could cover all three."""
        consumer, dynamodb = consumer_of(queue_arn), aws("dynamodb")
        variables = aws("lambda").get_function_configuration(FunctionName=consumer)["Environment"]["Variables"]
        accounts, keys = variables["ACCOUNTS_TABLE"], variables["LAMBDA_INBOX_DYNAMODB_TABLE"]
        dynamodb.put_item(TableName=accounts, Item={"id": {"S": "ann"}, "balance": {"N": "100"}})
        for payment_id in ("p-1", "p-1", "p-2"):
            send_to_queue(queue_arn, payment_id)
            self.wait_for(consumer, f"The deletion of {payment_id}", lambda: is_empty(queue_arn))
        self.assertEqual([it["balance"] for it in dynamodb.scan(TableName=accounts)["Items"]], [{"N": "40"}])
        days = [(int(it["expires_at"]["N"]) - time.time()) // 86400 for it in dynamodb.scan(TableName=keys)["Items"]]
        self.assertEqual(days, [42, 42] if queue_arn.endswith(".fifo") else [28, 28])

    def wait_for(self, consumer: str, what: str, is_done):
        until = time.monotonic() + PATIENCE_SECONDS
        while not is_done():
            if time.monotonic() > until:
                self.fail(f"{what} did not happen. The logs:\n{logs(consumer)}")
            time.sleep(0.3)

    def assert_prunes(self, project: Project, prune_function: str, retention: str):
        """The schedule would take an hour, so the test finds it and invokes its function."""
        self.assertIn(LIST["defaults"]["pruneSchedule"], schedules_of(prune_function))
        query = project.database.query
        # The keys that the handler has stored, so the prune must know the handler's name.
        old, young = (key for (key,) in query("SELECT message_id FROM lambda_inbox.inbox ORDER BY processed_at"))
        # The grace is 12 hours.
        for key, hours in ((old, 13), (young, 11)):
            age = f"{LIST['defaults'][retention]} {hours}h"
            query("UPDATE lambda_inbox.inbox SET processed_at = now() - %s::interval WHERE message_id = %s", age, key)
        query(
            "INSERT INTO lambda_inbox.inbox (consumer, source, message_id, fingerprint, processed_at) "
            "SELECT 'another', source, message_id, fingerprint, now() - interval '400d' FROM lambda_inbox.inbox WHERE message_id = %s",
            old,
        )
        self.invoke(prune_function, {})
        self.assertCountEqual(query("SELECT consumer, message_id FROM lambda_inbox.inbox"), [(project.name, young), ("another", old)])
        self.assertNotIn(project.database.password, logs(prune_function))

    def assert_an_unsent_message_is_noticed(self, project: Project, prune_function: str):
        """The project has no relay. We compare the figures in the prune's log with the deployed alarm, as CloudWatch would."""
        metric, dimensions = "lambda_inbox.outbox.oldest", [{"Name": "function_name", "Value": prune_function}]
        alarms = aws("cloudwatch").get_paginator("describe_alarms").paginate().search("MetricAlarms")
        (alarm,) = (it for it in alarms if (it["MetricName"], it["Dimensions"]) == (metric, dimensions))
        self.assertEqual((alarm["EvaluationPeriods"], alarm["TreatMissingData"]), (1, "ignore"))

        def breaches():
            return any(float(it) > alarm["Threshold"] for it in re.findall(rf'"{metric}": ?([\d.]+)', logs(prune_function)))

        self.assertFalse(breaches())
        project.database.query(
            "INSERT INTO lambda_inbox.outbox (id, destination, body, attributes, delay_seconds, published_at) "
            "VALUES (gen_random_uuid(), 'arn:aws:sqs:eu-central-1:000000000000:next', 'paid', '{}', 0, now() - interval '11 minutes')"
        )
        self.invoke(prune_function, {})
        self.wait_for(prune_function, "A figure above the threshold of OutboxAlarm", breaches)
        # With an operate function, a later `verify` would report this message.
        project.database.query("DELETE FROM lambda_inbox.outbox WHERE destination = 'arn:aws:sqs:eu-central-1:000000000000:next'")

    def invoke(self, function: str, event: dict):
        answer = aws("lambda").invoke(FunctionName=function, Payload=json.dumps(event))
        text = answer["Payload"].read().decode()
        self.assertNotIn("FunctionError", answer, text)
        return json.loads(text or "null")

    def assert_is_verified(self, project: Project, command: str):
        """Runs the command that the deployment has printed."""
        # The emulator's CloudFormation ignores a table's TTL.
        accept = " --accept dynamodb-ttl-off=emulator" if project.store == "dynamodb" else ""
        report = json.loads(project.run(f"'{project.inboxctl.parent}'/{command} --yes --json{accept}", check=False))
        passed = {it["check"] for it in report["checks"] if it["status"] == "passed"}
        self.assertEqual((report["status"], "prune" in passed), ("passed", project.store == "postgres"), report)

    def assert_the_stacks_name_is_enough(self, project: Project, source_arn: str):
        """`inboxctl --stack` finds the consumer, and the functions and queues that the stack's outputs name."""
        inboxctl = f"'{project.inboxctl}' --stack {project.name}"
        names = json.loads(project.run(f"{inboxctl} env --json 2>/dev/null"))
        outputs = {name: value for name, value in outputs_of(project.name).items() if name in names}
        for name, value in outputs.items():
            # The emulator has two host names for its queues.
            self.assertEqual(names[name].rpartition("/")[2], value.rpartition("/")[2], name)
        self.assertEqual(names["ConsumerFunctionName"], consumer_of(source_arn).rpartition(":")[2])
        self.assertTrue(names["ConsumerName"], names)
        if ":sqs:" in source_arn:
            self.assertIn("0 would be redriven", project.run(f"{inboxctl} redrive --dry-run"))

    def assert_the_doctor_finds_nothing(self, project: Project, *files: str | pathlib.Path):
        """The files are templates, cdk.out or a plan. The names of deployed functions work too."""
        report = project.run(f"'{project.inboxctl}' doctor --json {' '.join(map(str, files))}", check=False)
        self.assertEqual(json.loads(report)["findings"], [])


def subscribed_topic(name: str) -> str:
    """Creates a topic for alarms, or finds it, and subscribes a queue, which needs no confirmation. Returns the topic's ARN."""
    topic = aws("sns").create_topic(Name=name)["TopicArn"]
    pager = aws("sqs").create_queue(QueueName=f"pager-{uuid.uuid4()}")["QueueUrl"]
    pager_arn = aws("sqs").get_queue_attributes(QueueUrl=pager, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
    aws("sns").subscribe(TopicArn=topic, Protocol="sqs", Endpoint=pager_arn)
    return topic


def outputs_of(stack_name: str) -> dict[str, str]:
    (stack,) = aws("cloudformation").describe_stacks(StackName=stack_name)["Stacks"]
    return {it["OutputKey"]: it["OutputValue"] for it in stack["Outputs"]}


def consumer_of(source_arn: str) -> str:
    (mapping,) = aws("lambda").list_event_source_mappings(EventSourceArn=source_arn)["EventSourceMappings"]
    return mapping["FunctionArn"]


def payment(payment_id: str) -> str:
    return json.dumps({"id": payment_id, "account": "ann", "amount": 30})


def queue_url(arn: str) -> str:
    return aws("sqs").get_queue_url(QueueName=arn.rpartition(":")[2])["QueueUrl"]


def send_to_queue(arn: str, payment_id: str):
    # With a new id each time, SQS does not remove the duplicate itself.
    order = {"MessageGroupId": "ann", "MessageDeduplicationId": str(time.time_ns())} if arn.endswith(".fifo") else {}
    aws("sqs").send_message(QueueUrl=queue_url(arn), MessageBody=payment(payment_id), **order)


def is_empty(arn: str) -> bool:
    counts = ["ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"]
    attributes = aws("sqs").get_queue_attributes(QueueUrl=queue_url(arn), AttributeNames=counts)["Attributes"]
    return all(attributes[name] == "0" for name in counts)


def put_record(arn: str, payment_id: str):
    aws("kinesis").put_record(StreamName=arn.rpartition("/")[2], PartitionKey="ann", Data=payment(payment_id))


def put_item(arn: str, payment_id: str):
    aws("dynamodb").put_item(TableName=arn.split("/")[1], Item={"id": {"S": payment_id}, "account": {"S": "ann"}, "amount": {"N": "30"}})


def records_of(arn: str) -> list[dict]:
    """The records of a table's stream, as Lambda delivers them."""
    streams = aws("dynamodbstreams")
    (shard,) = streams.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"]
    start = streams.get_shard_iterator(StreamArn=arn, ShardId=shard["ShardId"], ShardIteratorType="TRIM_HORIZON")
    records = streams.get_records(ShardIterator=start["ShardIterator"])["Records"]
    assert records
    return json.loads(json.dumps([it | {"eventSourceARN": arn} for it in records], default=lambda date: int(date.timestamp())))


def schedules_of(function: str) -> list[str]:
    """The expressions of all schedules and rules of EventBridge that invoke this function."""
    arn = aws("lambda").get_function_configuration(FunctionName=function)["FunctionArn"]
    scheduler, events = aws("scheduler"), aws("events")
    schedules = [scheduler.get_schedule(Name=it["Name"]) for it in scheduler.list_schedules()["Schedules"] if it["Target"]["Arn"] == arn]
    rules = [events.describe_rule(Name=name) for name in events.list_rule_names_by_target(TargetArn=arn)["RuleNames"]]
    return [it["ScheduleExpression"] for it in schedules + rules if it["State"] == "ENABLED"]


def logs(function: str) -> str:
    configuration = aws("lambda").get_function_configuration(FunctionName=function)
    groups = {configuration.get("LoggingConfig", {}).get("LogGroup"), f"/aws/lambda/{configuration['FunctionName']}"}
    groups &= {it["logGroupName"] for it in aws("logs").describe_log_groups()["logGroups"]}
    return "\n".join(event["message"] for group in groups for event in aws("logs").filter_log_events(logGroupName=group)["events"])
