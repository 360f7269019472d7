"""The template with each source besides SQS. test_template.py runs these tests."""

import json
import unittest

from expanded import CONSUMER, outputs, refusals, resources
from support import (
    BROKER,
    CLUSTER,
    DATABASE_OUTPUTS,
    KAFKA,
    LOGIN,
    QUEUE,
    SOURCES,
    STREAM,
    TABLE_STREAM,
    Refusing,
    listed,
    of_type,
    on_every,
    on_every_stack,
    statements,
    variables,
)

on_every_source = on_every(SOURCES)
OLDEST = {"StartingPosition": "TRIM_HORIZON"}
BISECTS = {
    "BisectBatchOnFunctionError": True,
    "MaximumRetryAttempts": 1000,
    "DestinationConfig": {"OnFailure": {"Destination": "DiscardedRecords.Arn"}},
    "MetricsConfig": {"Metrics": ["EventCount"]},
}
PROVISIONED = BISECTS | {"ProvisionedPollerConfig": {"MinimumPollers": 1, "MaximumPollers": "4"}}
GROUP = {"ConsumerGroupId": "stack-orders"}
MSK = OLDEST | {"EventSourceArn": CLUSTER, "Topics": ["orders"], "AmazonManagedKafkaEventSourceConfig": GROUP}
OWN_KAFKA = OLDEST | {
    "SelfManagedEventSource": {"Endpoints": {"KafkaBootstrapServers": ["one.example:9092", "two.example:9092"]}},
    "Topics": ["orders"],
    "SelfManagedKafkaEventSourceConfig": GROUP,
}
MQ = {"EventSourceArn": BROKER, "Queues": ["orders"]}


def access(*pairs):
    return {"SourceAccessConfigurations": [{"Type": kind, "URI": uri} for kind, uri in pairs]}


def may(service, actions, *targets):
    return {(f"{service}:{action}", target) for action in actions.split() for target in targets}


def rights(found, role):
    allowed = (it for name, it in statements(found) if name == role and it["Effect"] == "Allow")
    return {(action, target) for it in allowed for action in listed(it["Action"]) for target in listed(it["Resource"])}


def rights_for_the_source(parameters, role):
    """What a role may do, besides what it may with every source."""
    usual = {it for it in rights(resources(DATABASE_OUTPUTS), role) if not it[0].startswith("sqs:")}
    return rights(resources(parameters), role) - usual


class Sources(unittest.TestCase, Refusing):
    def test_each_source_has_one_mapping_with_these_settings_and_no_others(self):
        network = ("VPC_SUBNET", "subnet:subnet-0a"), ("VPC_SUBNET", "subnet:subnet-0b"), ("VPC_SECURITY_GROUP", "security_group:sg-0c")
        expected = {
            "Kinesis": OLDEST | BISECTS | {"EventSourceArn": STREAM},
            "Kinesis that is asked": OLDEST | BISECTS | {"EventSourceArn": STREAM},
            "DynamoDB": OLDEST | BISECTS | {"EventSourceArn": TABLE_STREAM, "MaximumRecordAgeInSeconds": 23 * 3600},
            "MSK": MSK,
            "MSK, provisioned": MSK | PROVISIONED | access(("SASL_SCRAM_512_AUTH", LOGIN)),
            "Kafka": OWN_KAFKA | access(("BASIC_AUTH", LOGIN)),
            "Kafka, provisioned": OWN_KAFKA | PROVISIONED | access(*network),
            "RabbitMQ": MQ | access(("BASIC_AUTH", LOGIN), ("VIRTUAL_HOST", "/shop")),
            "ActiveMQ": MQ | access(("BASIC_AUTH", LOGIN)),
        }
        for name, parameters in SOURCES.items():
            with self.subTest(name):
                mapping = expected[name] | {"FunctionName": "ConsumerFunction", "BatchSize": 10}
                self.assertEqual(of_type(resources(parameters), "AWS::Lambda::EventSourceMapping"), {"ConsumerFunctionRecords": mapping})

    def test_kinesis_can_start_where_an_old_consumer_stopped(self):
        parameters = DATABASE_OUTPUTS | {"SourceQueue": f"{STREAM},retention=7d,from=1766570400,keys=28d"}
        self.assertEqual(refusals(parameters), [])
        expected = resources(SOURCES["Kinesis"])["ConsumerFunctionRecords"]["Properties"]
        expected |= {"StartingPosition": "AT_TIMESTAMP", "StartingPositionTimestamp": "1766570400"}
        self.assertEqual(resources(parameters)["ConsumerFunctionRecords"]["Properties"], expected)

    def test_kafka_can_take_over_the_group_of_an_old_consumer(self):
        """The name changes in the mapping and in the role, and nothing else does."""
        for name in ("MSK", "MSK, provisioned", "Kafka", "Kafka, provisioned"):
            with self.subTest(name):
                usual = SOURCES[name]
                parameters = usual | {"SourceQueue": usual["SourceQueue"].replace("retention=7d", "retention=7d,group=old.shop")}
                self.assertEqual(refusals(parameters), [])
                for resource in ("ConsumerFunctionRecords", "ConsumerRole"):
                    expected = json.dumps(resources(usual)[resource]).replace("stack-orders", "old.shop")
                    self.assertEqual(resources(parameters)[resource], json.loads(expected))

    def test_a_queue_between_two_topics_keeps_the_keys(self):
        parameters = DATABASE_OUTPUTS | {"SourceQueue": "standard,keys=100d"}
        self.assertEqual(refusals(parameters), [])
        found, usual = resources(parameters), resources(DATABASE_OUTPUTS)
        self.assertEqual(variables(found, "PruneFunction")["LAMBDA_INBOX_RETENTION"], "100d")
        for resource in ("Queue", "DeadLetterQueue", "ConsumerFunctionMessages", "ConsumerRole", "OperateRole"):
            self.assertEqual(found[resource], usual[resource])

    def test_only_kafka_takes_provisioned_pollers(self):
        for name in ("Kinesis", "DynamoDB", "RabbitMQ"):
            self.assertEqual(resources(SOURCES[name] | {"ProvisionedPollers": "4"}), resources(SOURCES[name]))

    def test_the_consumer_may_read_its_source_and_no_other(self):
        bucket = may("s3", "ListBucket PutObject", "DiscardedRecords.Arn", "DiscardedRecords.Arn/*")
        kinesis = may("kinesis", "DescribeStream DescribeStreamSummary GetRecords GetShardIterator ListShards", STREAM) | bucket
        secret = may("secretsmanager", "GetSecretValue", LOGIN) | may("kms", "Decrypt", "*")
        network = may("ec2", "DescribeSecurityGroups DescribeVpcs", "*")
        msk = may("kafka", "DescribeClusterV2 GetBootstrapBrokers", CLUSTER) | network
        by_iam = may(
            "kafka-cluster",
            "Connect DescribeClusterDynamicConfiguration DescribeTopic ReadData DescribeGroup AlterGroup",
            CLUSTER,
            CLUSTER.replace(":cluster/", ":topic/") + "/orders",
            CLUSTER.replace(":cluster/", ":group/") + "/stack-orders",
        )
        mq = may("mq", "DescribeBroker", BROKER) | secret | network
        expected = {
            "Kinesis": kinesis,
            "Kinesis that is asked": kinesis,
            "DynamoDB": may("dynamodb", "DescribeStream GetRecords GetShardIterator", TABLE_STREAM) | bucket,
            "MSK": msk | by_iam,
            "MSK, provisioned": msk | may("kafka", "ListScramSecrets", CLUSTER) | secret | bucket,
            "Kafka": secret,
            "Kafka, provisioned": network | bucket,
            "RabbitMQ": mq,
            "ActiveMQ": mq,
        }
        for name, parameters in SOURCES.items():
            with self.subTest(name):
                with_sqs = parameters | {"ReachesSqs": "true"}
                self.assertEqual(rights_for_the_source(with_sqs, "ConsumerRole"), expected[name])
                self.assertEqual(rights_for_the_source(with_sqs, "OperateRole"), set())

    @on_every_source
    def test_every_star_has_a_reason_and_a_limit(self, parameters, found):
        """Also if the functions are in no network, but the broker is."""
        found = resources({"DatabaseUrl": "postgres://u:p@h/d"} | {it: parameters[it] for it in ("SourceQueue", "ProvisionedPollers")})
        ours = [it for role, it in statements(found) if role == "ConsumerRole"]
        for statement in (it for it in ours if it["Effect"] == "Allow" and "*" in str(it["Resource"])):
            reason = {"s3": "bucket", "kms": "key", "ec2": "network"}[listed(statement["Action"])[0].partition(":")[0]]
            self.assertTrue(found["ConsumerRole"]["Metadata"]["Wildcards"][reason])
            if reason == "network":
                self.assertIn("ec2:CreateNetworkInterface", statement["Action"])
                self.assertIn(statement | {"Effect": "Deny", "Condition": {"Null": {"lambda:SourceFunctionArn": "false"}}}, ours)
            else:
                limit = {"key": ("kms:EncryptionContext:SecretARN", LOGIN), "bucket": ("s3:ResourceAccount", "111122223333")}[reason]
                self.assertIn(limit, statement["Condition"]["StringEquals"].items())

    def test_the_prune_learns_how_long_records_can_come_again(self):
        for name, keys, setting, value in [
            ("Kinesis", "28d", "SOURCE_RETENTION", "7d"),
            ("Kinesis that is asked", "366d", "STREAMS", STREAM),
            ("DynamoDB", "28d", "STREAMS", TABLE_STREAM),
            ("MSK", "28d", "SOURCE_RETENTION", "7d"),
            ("Kafka, provisioned", "30d", "SOURCE_RETENTION", "7d"),
            ("RabbitMQ", "28d", "SOURCE_RETENTION", "14d"),
        ]:
            with self.subTest(name):
                found = resources(SOURCES[name])
                has = {key: it for key, it in variables(found, "PruneFunction").items() if key.endswith(("RETENTION", "STREAMS"))}
                self.assertEqual(has, {"LAMBDA_INBOX_RETENTION": keys, f"LAMBDA_INBOX_{setting}": value})
                self.assertEqual(variables(found, "OperateFunction")["LAMBDA_INBOX_RETENTION"], keys)
                asks = may("kinesis", "DescribeStreamSummary", STREAM) if value == STREAM else set()
                self.assertEqual(rights_for_the_source(SOURCES[name], "PruneRole"), asks)

    @on_every_source
    def test_retries_outlast_parking(self, parameters, found):
        park_after = int(variables(found, "ConsumerFunction")["LAMBDA_INBOX_PARK_AFTER_S"])
        if retries := found["ConsumerFunctionRecords"]["Properties"].get("MaximumRetryAttempts"):
            self.assertGreater(retries, 3 * park_after, "at one retry a second")

    def test_discarded_records_are_private_and_outlive_the_stack(self):
        bucket = resources(SOURCES["Kinesis"])["DiscardedRecords"]
        self.assertEqual((bucket["DeletionPolicy"], bucket["UpdateReplacePolicy"]), ("RetainExceptOnCreate", "Retain"))
        self.assertEqual(list(bucket["Properties"]["PublicAccessBlockConfiguration"].values()), [True] * 4)
        self.assertIn("AES256", str(bucket["Properties"]["BucketEncryption"]))

    @on_every_source
    def test_each_source_has_its_alarms_and_nothing_of_a_queue(self, parameters, found):
        mapping = found["ConsumerFunctionRecords"]["Properties"]
        expected = dict.fromkeys(("lambda_inbox.prune.parked_records", "lambda_inbox.prune.oldest_waiting_record"), "function_name")
        if "Queues" not in mapping:
            expected["OffsetLag" if "Topics" in mapping else "IteratorAge"] = "FunctionName"
        if "DestinationConfig" in mapping:
            expected |= dict.fromkeys(("OnFailureDestinationDeliveredEventCount", "DroppedEventCount", "PolledEventCount"), "EventSourceMappingUUID")
        usual = resources(DATABASE_OUTPUTS)
        alarms = [it for name, it in of_type(found, "AWS::CloudWatch::Alarm").items() if name not in (*usual, "GroupLagAlarm", "NoReaderAlarm")]
        self.assertEqual({it["MetricName"]: it["Dimensions"][0]["Name"] for it in alarms}, expected)
        self.assertIn("ConsumerErrorsAlarm", found)
        self.assertNotIn("SQS", json.dumps([it["Properties"] for it in found.values()]) + str([it["Type"] for it in found.values()]))
        self.assertIn("inbox.parked", str(json.loads(found["Dashboard"]["Properties"]["DashboardBody"])))
        named = {name for name in outputs(parameters, CONSUMER) if not name.endswith(("FunctionName", "Version"))}
        self.assertEqual(named, {"DiscardedRecordsBucket"} if "DiscardedRecords" in found else set())

    @on_every_stack
    def test_sqs_gets_nothing_of_the_other_sources(self, parameters, found):
        text = json.dumps([it["Properties"] for it in found.values()])
        for word in ("PARK_AFTER", "SOURCE_RETENTION", "STREAMS", "inbox.parked", "DiscardedRecords", "IteratorAge", "OffsetLag"):
            self.assertNotIn(word, text)
        settings = {"FunctionName", "EventSourceArn", "BatchSize", "FunctionResponseTypes", "ScalingConfig"}
        self.assertEqual(set(found["ConsumerFunctionMessages"]["Properties"]), settings)
        self.assertEqual(variables(found, "PruneFunction")["LAMBDA_INBOX_RETENTION"], "28d")
        self.assertLessEqual({"QueueArn", "QueueUrl"}, set(outputs(parameters, CONSUMER)))

    def test_a_source_without_what_it_needs_is_refused(self):
        sources = [
            STREAM,
            f"{STREAM},retention=7",
            f"{STREAM},retention=7d,from=1766570400000",
            f"{TABLE_STREAM},from=1766570400",
            f"{STREAM}/consumer/fan-out:1,retention=7d",
            TABLE_STREAM.partition("/stream")[0],
            f"{CLUSTER},retention=7d",
            f"{CLUSTER},topic=orders,retention=ask",
            KAFKA,
            f"{KAFKA},group=shop,keys=30d",
            f"{KAFKA},login=BASIC_AUTH",
            f"{KAFKA},secret={LOGIN.removesuffix('-GhIjKl')}",
            f"{BROKER},queue=orders,retention=7d",
            f"{QUEUE},keys=7d",
        ]
        self.assert_refused([(DATABASE_OUTPUTS | {"SourceQueue": it}, "Another source") for it in sources])
