"""Makes deploy/alarms-and-rights.json and its copies from template.yaml. `make generate` runs this.

Times in `defaults` are in seconds, unless they have a unit. `rights` lists the IAM actions for each purpose:
- logs: every function, on its log group.
- secret, secretKey: a function that logs in with a secret, on the secret, and on its KMS key when used through Secrets Manager.
- iamLogin: a function that uses IAM authentication, on the database user.
- network: a function in a VPC, on all resources, but denied to the function's own code.
- source: the consumer, on its queue, stream or broker. retryPause: a consumer that uses backoff, on its queue.
- discardedRecords: the consumer of a stream, on the bucket for records that Lambda discards.
- outbox: a function that sends the outbox, on the destinations.
- readKeys, writeKeys, writeEffects, checkEffects: a consumer with a DynamoDB inbox, on the key table and on its own tables. Writes are
  allowed only inside a transaction. The action of checkEffects exists only in transactions, so it has no such condition.

Most fields in `alarms` are CloudWatch properties. These are ours:
- sources: the event sources that the alarm applies to. onlyWithPostgres: it does not apply to a DynamoDB inbox.
- of: what the dimension refers to: consumer, prune, queue, deadLetters, mapping, or relay (the function that sends the outbox).
- withoutRelay: values that override the other fields if no schedule sends the outbox every minute.
- coversThreeReceives: increase evaluationPeriods until the periods cover three visibility timeouts.
- tellsOk: the topic is also notified when the alarm returns to OK.

`brokerAlarms` monitor the metrics of MSK and Amazon MQ. Each has CloudFormation `properties`, with placeholders such as ${Topic}.
"""

import functools
import json
import re
import textwrap

import yaml
from expanded import ROOT, Evaluation, source
from support import DATABASE_OUTPUTS, OUTGOING, SOURCES, STACKS, listed, of_type, variables

COPIES = ["deploy", "deploy/terraform", "packages/node/cdk"]
# The template's parameters for each source of `init`.
PARAMETERS = {
    "sqs": DATABASE_OUTPUTS,
    "fifo": STACKS["FIFO"],
    "kinesis": SOURCES["Kinesis"],
    "dynamodb": SOURCES["DynamoDB"],
    "kafka": SOURCES["MSK"],
    "rabbitmq": SOURCES["RabbitMQ"],
    "activemq": SOURCES["ActiveMQ"],
}
WITH_OUTBOX = {"ReachesSqs": "true", "PublishTo": ",".join(OUTGOING)}
WATCHED = {
    "ConsumerFunction": "consumer",
    "PruneFunction": "prune",
    "OperateFunction": "relay",
    "ConsumerFunctionRecords": "mapping",
    "Queue.QueueName": "queue",
    "FifoQueue.QueueName": "queue",
    "DeadLetterQueue.QueueName": "deadLetters",
    "FifoDeadLetterQueue.QueueName": "deadLetters",
}
# The alarms on a broker's own metrics, with their sources. Each name of PARAMETERS in their dimensions becomes a placeholder.
OF_BROKERS = {
    "GroupLagAlarm": (["kafka"], {"shop": "Cluster", "stack-orders": "Group", "orders": "Topic"}),
    "NoReaderAlarm": (["rabbitmq", "activemq"], {"shop": "Broker", "/shop": "VirtualHost", "orders": "QueueName"}),
}
# The inbox on DynamoDB has no prune and no outbox, and never sends these metrics.
OF_POSTGRES = {"prune", "relay", "BoundaryViolationsAlarm"}
# Without a relay, only the hourly prune reports the outbox. So one figure decides, and the alarm keeps its state until the next.
WITHOUT_RELAY = {"evaluationPeriods": 1, "datapointsToAlarm": 1, "treatMissingData": "ignore"}
SAM_ALARMS_HEAD = """\
# The alarms that lambda-inbox recommends. template.yaml deploys them as a nested stack, and you rarely need to edit this file.
AWSTemplateFormatVersion: "2010-09-09"
Description: The alarms for @@name@@

Parameters:
  TopicArn:
    Type: String
%% if on-postgres
  Relay:
    Type: String
    Description: Whether a schedule sends the outbox every minute
    AllowedValues: ["true", "false"]
    Default: "false"
%% end
"""


@functools.cache
def stack(name, sends=False):
    """The resources for this source. None that we read needs SAM's translator, which is slow."""
    template = source()
    evaluation = Evaluation(template, PARAMETERS[name] | {"AlarmTopicArn": OUTGOING[1]} | (WITH_OUTBOX if sends else {}))
    return {key: evaluation.value(it) for key, it in template["Resources"].items() if evaluation.condition(it.get("Condition"))}


def alarms():
    found = {}
    written = of_type(source()["Resources"], "AWS::CloudWatch::Alarm")
    for name in PARAMETERS:
        usual, sending = (of_type(stack(name, sends), "AWS::CloudWatch::Alarm") for sends in (False, True))
        for logical_id, properties in (sending | usual).items():
            if logical_id in OF_BROKERS:
                continue
            entry = alarm(logical_id, properties, written[logical_id]) | {"sources": []}
            found.setdefault(logical_id, entry)["sources"].append(name)
    return list(found.values())


def alarm(logical_id, properties, written):
    (dimension,) = properties["Dimensions"]
    return {
        "name": logical_id.removesuffix("Alarm"),
        # In a user's repository, docs/ is another folder.
        "description": properties["AlarmDescription"].replace("docs/guide/", "lambda-inbox's docs/guide/"),
        "namespace": properties["Namespace"],
        "metric": properties["MetricName"],
        "dimension": dimension["Name"],
        "of": WATCHED[dimension["Value"]],
        "statistic": properties["Statistic"],
        "period": properties["Period"],
        "evaluationPeriods": properties["EvaluationPeriods"],
        "coversThreeReceives": not isinstance(written["EvaluationPeriods"], int),
        "datapointsToAlarm": properties.get("DatapointsToAlarm", properties["EvaluationPeriods"]),
        "threshold": properties["Threshold"],
        "comparison": properties["ComparisonOperator"],
        "treatMissingData": properties["TreatMissingData"],
        "withoutRelay": WITHOUT_RELAY if logical_id == "OutboxAlarm" else {},
        "tellsOk": "OKActions" in properties,
        "onlyWithPostgres": not OF_POSTGRES.isdisjoint([logical_id, WATCHED[dimension["Value"]]]),
    }


def broker_alarms():
    for logical_id, (sources, placeholders) in OF_BROKERS.items():
        properties = {key: it for key, it in stack(sources[0])[logical_id]["Properties"].items() if not key.endswith("Actions")}
        text = json.dumps(properties).replace("docs/guide/", "lambda-inbox's docs/guide/")
        for name, placeholder in placeholders.items():
            text = text.replace(f'"Value": "{name}', f'"Value": "${{{placeholder}}}')
        yield {"name": logical_id.removesuffix("Alarm"), "sources": sources, "properties": json.loads(text)}


def actions(found, role, policy, statement=0):
    policies = {it["PolicyName"]: it["PolicyDocument"] for it in found[role]["Properties"]["Policies"]}
    return listed(policies[policy]["Statement"][statement]["Action"])


def rights():
    """The actions for each purpose."""
    sending = stack("sqs", sends=True)

    def reading(name, policy, statement=0):
        return actions(stack(name), "ConsumerRole", policy, statement)

    def of_broker(name):
        return reading(name, "mq") + reading(name, "source-network")

    return {
        "logs": reading("sqs", "logs"),
        "secret": actions(stack("sqs"), "MigrateRole", "secret"),
        "secretKey": actions(stack("sqs"), "MigrateRole", "secret", 1),
        "iamLogin": reading("sqs", "database"),
        "network": reading("sqs", "network"),
        "source": {
            "sqs": reading("sqs", "queue"),
            "fifo": reading("fifo", "queue"),
            "kinesis": reading("kinesis", "kinesis"),
            "dynamodb": reading("dynamodb", "dynamodb"),
            "kafka": reading("kafka", "msk") + reading("kafka", "msk", 1) + reading("kafka", "source-network"),
            "rabbitmq": of_broker("rabbitmq"),
            "activemq": of_broker("activemq"),
        },
        "retryPause": [it for it in actions(sending, "ConsumerRole", "queue") if it not in reading("sqs", "queue")],
        "discardedRecords": reading("kinesis", "discarded-records"),
        "outbox": actions(sending, "ConsumerRole", "outbox"),
        # template.yaml has no inbox on DynamoDB.
        "readKeys": ["dynamodb:BatchGetItem"],
        "writeKeys": ["dynamodb:PutItem"],
        "checkEffects": ["dynamodb:ConditionCheckItem"],
        "writeEffects": ["dynamodb:ConditionCheckItem", "dynamodb:DeleteItem", "dynamodb:PutItem", "dynamodb:UpdateItem"],
    }


def defaults():
    """Times are in seconds, unless they have a unit."""
    found = stack("sqs")
    properties = {name: it["Properties"] for name, it in found.items()}
    receives = properties["Queue"]["RedrivePolicy"]["maxReceiveCount"]
    stream = stack("dynamodb")
    records = stream["ConsumerFunctionRecords"]["Properties"]
    return {
        "timeout": int(properties["ConsumerFunction"]["Timeout"]),
        "memory": properties["ConsumerFunction"]["MemorySize"],
        "batchSize": int(properties["ConsumerFunctionMessages"]["BatchSize"]),
        "fifoBatchSize": int(stack("fifo")["ConsumerFunctionMessages"]["Properties"]["BatchSize"]),
        "maximumConcurrency": int(properties["ConsumerFunctionMessages"]["ScalingConfig"]["MaximumConcurrency"]),
        "visibilityTimeout": properties["Queue"]["VisibilityTimeout"],
        # New queues get an even number. At an odd last receive, one duplicate can keep the rest of its batch from starting.
        "maxReceiveCount": receives + receives % 2,
        "queueRetention": properties["Queue"]["MessageRetentionPeriod"],
        "deadLetterRetention": properties["DeadLetterQueue"]["MessageRetentionPeriod"],
        "maximumMessageSize": properties["Queue"]["MaximumMessageSize"],
        "keyRetention": variables(found, "PruneFunction")["LAMBDA_INBOX_RETENTION"],
        "queueLifetime": variables(found, "PruneFunction")["LAMBDA_INBOX_QUEUE_RETENTION"],
        "startingPosition": records["StartingPosition"],
        "maximumRetryAttempts": records["MaximumRetryAttempts"],
        "dynamodbMaximumRecordAge": records["MaximumRecordAgeInSeconds"],
        "parkAfter": int(variables(stream, "ConsumerFunction")["LAMBDA_INBOX_PARK_AFTER_S"]),
        "pruneSchedule": properties["PruneFunction"]["Events"]["Schedule"]["Properties"]["ScheduleExpression"],
        "relaySchedule": properties["OperateFunction"]["Events"]["Outbox"]["Properties"]["ScheduleExpression"],
        "pruneTimeout": properties["PruneFunction"]["Timeout"],
        "migrateTimeout": properties["MigrateFunction"]["Timeout"],
        "operateTimeout": properties["OperateFunction"]["Timeout"],
        "logRetentionDays": properties["ConsumerLogs"]["RetentionInDays"],
    }


def for_some(sources, lines, only_with_postgres=False):
    """These lines of a template of `init`, for these sources only."""
    if only_with_postgres:
        lines = ["%% if on-postgres", *lines, "%% end"]
    return lines if set(sources) == set(PARAMETERS) else [f"%% if {' '.join(sources)}", *lines, "%% end"]


def sam_alarms(entries, of_brokers):
    """The nested stack of `init --tool sam`. It has a parameter for each thing that an alarm watches."""
    entries = [it | {"of": "prune"} if it["of"] == "relay" else it for it in entries]
    lines = SAM_ALARMS_HEAD.splitlines()
    for watched in dict.fromkeys(it["of"] for it in entries):
        sources = dict.fromkeys(name for it in entries if it["of"] == watched for name in it["sources"])
        lines += for_some(sources, [f"  {capitalised(watched)}:", "    Type: String"], watched in OF_POSTGRES)
    for sources, placeholders in OF_BROKERS.values():
        lines += for_some(sources, [f"  {it}:\n    Type: String" for it in placeholders.values()])
    lines += ["", "Conditions:", "  HasTopic: !Not [!Equals [!Ref TopicArn, none]]"]
    lines += ["%% if on-postgres", '  HasRelay: !Equals [!Ref Relay, "true"]', "%% end", "", "Resources:"]
    for entry in entries:
        lines += for_some(entry["sources"], sam_alarm(entry), entry["onlyWithPostgres"])
    for entry in of_brokers:
        lines += for_some(entry["sources"], sam_broker_alarm(entry))
    return "\n".join(lines) + "\n"


def sam_alarm(entry):
    entry = entry | {name: f"!If [HasRelay, {entry[name]}, {it}]" for name, it in entry["withoutRelay"].items()}
    remark = " # The periods must cover three visibility timeouts." * entry["coversThreeReceives"]
    properties = [
        "AlarmDescription: >-",
        *(f"  {line}" for line in textwrap.wrap(entry["description"], 112, break_on_hyphens=False)),
        f"Namespace: {entry['namespace']}",
        f"MetricName: {entry['metric']}",
        f"Dimensions: [{{ Name: {entry['dimension']}, Value: !Ref {capitalised(entry['of'])} }}]",
        f"Statistic: {entry['statistic']}",
        f"Period: {entry['period']}",
        f"EvaluationPeriods: {entry['evaluationPeriods']}{remark}",
        f"DatapointsToAlarm: {entry['datapointsToAlarm']}",
        f"ComparisonOperator: {entry['comparison']}",
        f"Threshold: {entry['threshold']}",
        f"TreatMissingData: {entry['treatMissingData']}",
    ]
    return sam_resource(entry["name"], properties, entry["tellsOk"])


def sam_broker_alarm(entry):
    text = yaml.safe_dump(entry["properties"], sort_keys=False, width=112)
    return sam_resource(entry["name"], re.sub(r"\$\{.*", r'!Sub "\g<0>"', text).splitlines(), tells_ok=True)


def sam_resource(name, properties, tells_ok):
    topic = "!If [HasTopic, [!Ref TopicArn], []]"
    properties = [*properties, f"AlarmActions: {topic}", *[f"OKActions: {topic}"] * tells_ok]
    return [f"  {name}Alarm:", "    Type: AWS::CloudWatch::Alarm", "    Properties:", *(f"      {it}" for it in properties)]


def capitalised(name):
    return name[0].upper() + name[1:]


def files():
    """The text of each generated file, by its path."""
    content = {
        "about": "`make generate` writes this file from template.yaml. tests/template/the_list.py explains it.",
        "defaults": defaults(),
        "rights": rights(),
        "alarms": alarms(),
        "brokerAlarms": list(broker_alarms()),
    }
    copies = {ROOT / folder / "alarms-and-rights.json": json.dumps(content, indent=2) + "\n" for folder in COPIES}
    return copies | {
        ROOT / "crates/inboxctl/init/sam/alarms.yaml.in": sam_alarms(content["alarms"], content["brokerAlarms"]),
    }


if __name__ == "__main__":
    for path, text in files().items():
        path.write_text(text)
