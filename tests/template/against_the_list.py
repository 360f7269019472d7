"""Compares what a tool deploys with deploy/alarms-and-rights.json."""

import collections
import json
import math
import pathlib

LIST = json.loads((pathlib.Path(__file__).resolve().parents[2] / "deploy/alarms-and-rights.json").read_text())
DEFAULTS, RIGHTS = LIST["defaults"], LIST["rights"]
# What these policies of AWS allow is in the list too.
MANAGED = ("AWSLambdaBasicExecutionRole", "AWSLambdaVPCAccessExecutionRole")
OF_STORE = {"postgres": ["secret"], "dynamodb": ["readKeys", "writeKeys", "writeEffects"]}
IN_TRANSACTION = {"ForAnyValue:StringEquals": {"dynamodb:EnclosingOperation": ["TransactWriteItems"]}}
TERRAFORM_TYPES = {
    "aws_cloudwatch_metric_alarm": "AWS::CloudWatch::Alarm",
    "aws_lambda_event_source_mapping": "AWS::Lambda::EventSourceMapping",
    "aws_sqs_queue": "AWS::SQS::Queue",
}
TERRAFORM_NAMES = {
    "visibility_timeout_seconds": "VisibilityTimeout",
    "message_retention_seconds": "MessageRetentionPeriod",
    "max_message_size": "MaximumMessageSize",
    "ok_actions": "OKActions",
}


def differences(resources, source, also=(), store="postgres"):
    """Says in sentences where a deployment with the defaults and an alarm topic differs from the list.

    `resources` is the `Resources` of a CloudFormation template, or all of `tofu show -json` after `apply`. `also` names the purposes
    of `rights` that the deployment has switched on, such as `network` or `outbox`.
    """
    if "format_version" in resources:
        resources = dict(from_terraform(resources["values"]["root_module"]))
    found = collections.defaultdict(list)
    for resource in resources.values():
        found[resource["Type"]].append(resource.get("Properties", {}))
    (mapping,) = found["AWS::Lambda::EventSourceMapping"]
    return [
        *of_alarms(found, mapping, source, "outbox" in also, store),
        *of_rights(found, source, [*also, *OF_STORE[store]]),
        *of_mapping(mapping, source),
        *of_queues(found["AWS::SQS::Queue"], source),
    ]


def default(name, source):
    """A FIFO queue has its own value for some defaults."""
    return DEFAULTS[f"fifo{name[0].upper()}{name[1:]}" if source == "fifo" else name]


def unequal(subject, properties, wanted):
    for name, value in wanted.items():
        if normal(properties.get(name)) != normal(value):
            yield f"{subject}: {name} is {properties.get(name)}, not {value}"


def normal(value):
    """CloudFormation takes a number as text too, and Terraform has a value for what is not set."""
    return json.dumps(value or None, sort_keys=True).replace('"', "")


def of_alarms(found, mapping, source, has_outbox, store):
    of_broker = {it["properties"]["AlarmDescription"] for it in LIST["brokerAlarms"] if source in it["sources"]}
    yield from (f"no alarm says: {it}" for it in of_broker - {it.get("AlarmDescription") for it in found["AWS::CloudWatch::Alarm"]})
    alarms = {it["MetricName"]: it for it in found["AWS::CloudWatch::Alarm"] if it.get("AlarmDescription") not in of_broker}
    wanted = {it["metric"]: it if has_outbox else it | it["withoutRelay"] for it in LIST["alarms"] if source in it["sources"]}
    wanted = {metric: it for metric, it in wanted.items() if store == "postgres" or not it["onlyWithPostgres"]}
    yield from (f"no alarm watches {metric}" for metric in wanted.keys() - alarms.keys())
    yield from (f"the alarm on {metric} is not in the list" for metric in alarms.keys() - wanted.keys())
    watched = collections.defaultdict(set)
    for metric in wanted.keys() & alarms.keys():
        alarm, entry = dict(alarms[metric]), wanted[metric]
        (dimension,) = alarm["Dimensions"]
        # The prune sends the outbox too.
        watched[entry["of"].replace("relay", "prune")].add(normal(dimension["Value"]))
        alarm["Dimension"] = dimension["Name"]
        alarm["DatapointsToAlarm"] = alarm.get("DatapointsToAlarm") or alarm["EvaluationPeriods"]
        three_receives = math.ceil(3 * default("visibilityTimeout", source) / entry["period"]) if entry["coversThreeReceives"] else 0
        same = ("namespace", "dimension", "statistic", "period", "datapointsToAlarm", "threshold", "treatMissingData")
        properties = {name[0].upper() + name[1:]: entry[name] for name in same} | {
            "AlarmDescription": entry["description"],
            "ComparisonOperator": entry["comparison"],
            "EvaluationPeriods": max(entry["evaluationPeriods"], three_receives),
            "OKActions": alarm.get("AlarmActions") if entry["tellsOk"] else None,
        }
        yield from unequal(entry["name"], alarm, properties)
        if not alarm.get("AlarmActions"):
            yield f"{entry['name']} tells nobody"
    values = [value for values in watched.values() for value in values]
    if not len(watched) == len(values) == len(set(values)):
        yield f"the alarms do not each watch their own part: {dict(watched)}"
    if not all(value in normal(mapping["FunctionName"]) for value in watched["consumer"]):
        yield f"the consumer's alarms watch {watched['consumer']}, not {mapping['FunctionName']}"


def of_rights(found, source, also):
    roles = found["AWS::IAM::Role"]
    policies = [*found["AWS::IAM::Policy"], *found["AWS::IAM::ManagedPolicy"], *(it for role in roles for it in role.get("Policies", []))]
    allowed = [it for policy in policies for it in listed(policy["PolicyDocument"]["Statement"]) if it["Effect"] == "Allow"]
    granted = {action for it in allowed for action in listed(it["Action"])}

    purposes = [*also, *["discardedRecords"] * (source in ("kinesis", "dynamodb"))]
    needed = {*RIGHTS["source"][source], *(action for purpose in purposes for action in RIGHTS[purpose])}
    # A schedule invokes the prune.
    harmless = {*RIGHTS["logs"], *RIGHTS["secretKey"], "lambda:InvokeFunction"}
    managed = [normal(arn) for role in roles for arn in role.get("ManagedPolicyArns", []) if ":policy/" in normal(arn)]
    if any(MANAGED[1] in arn for arn in managed):
        needed -= set(RIGHTS["network"]) - granted
    yield from (f"nobody may {action}" for action in sorted(needed - granted))
    yield from (f"{action} is not in the list" for action in sorted(granted - needed - harmless))
    yield from (f"{arn} is not in the list" for arn in managed if not any(name in arn for name in MANAGED))
    always = {action for it in allowed if "Condition" not in it for action in listed(it["Action"])}
    yield from (f"{it} is allowed only under a condition" for it in RIGHTS["checkEffects"] if it in needed - always)
    writes = set(RIGHTS["writeEffects"]) - set(RIGHTS["checkEffects"])
    for statement in allowed:
        if statement.get("Condition") != IN_TRANSACTION:
            yield from (f"{it} is allowed outside of a transaction" for it in listed(statement["Action"]) if it in writes)
        if "*" in listed(statement["Resource"]) and "Condition" not in statement:
            yield from (f"{it} is allowed on everything" for it in listed(statement["Action"]) if not it.startswith("ec2:"))


def of_mapping(mapping, source):
    wanted = {"BatchSize": default("batchSize", source)}
    if source in ("sqs", "fifo"):
        wanted["FunctionResponseTypes"] = ["ReportBatchItemFailures"]
        wanted["ScalingConfig"] = {"MaximumConcurrency": DEFAULTS["maximumConcurrency"]}
    if source in ("kinesis", "dynamodb", "kafka"):
        wanted["StartingPosition"] = DEFAULTS["startingPosition"]
    if source in ("kinesis", "dynamodb"):
        wanted["BisectBatchOnFunctionError"] = True
        wanted["MaximumRetryAttempts"] = DEFAULTS["maximumRetryAttempts"]
        wanted["MetricsConfig"] = {"Metrics": ["EventCount"]}
        if not (mapping.get("DestinationConfig") or {}).get("OnFailure"):
            yield "the mapping has no destination for discarded records"
    if source == "dynamodb":
        wanted["MaximumRecordAgeInSeconds"] = DEFAULTS["dynamodbMaximumRecordAge"]
    yield from unequal("the mapping", mapping, wanted)


def of_queues(queues, source):
    if source not in ("sqs", "fifo"):
        return
    if sorted(bool(it.get("RedrivePolicy")) for it in queues) != [False, True]:
        yield "there is not one queue with one dead-letter queue"
        return
    dead_letters, queue = sorted(queues, key=lambda it: bool(it.get("RedrivePolicy")))
    both = {"FifoQueue": source == "fifo", "MaximumMessageSize": DEFAULTS["maximumMessageSize"]}
    times = {"VisibilityTimeout": default("visibilityTimeout", source), "MessageRetentionPeriod": default("queueRetention", source)}
    yield from unequal("the queue", queue, both | times)
    yield from unequal("the queue", queue["RedrivePolicy"], {"maxReceiveCount": default("maxReceiveCount", source)})
    yield from unequal("the dead-letter queue", dead_letters, both | {"MessageRetentionPeriod": DEFAULTS["deadLetterRetention"]})


def listed(value):
    return value if isinstance(value, list) else [value]


def from_terraform(module):
    """The resources that we compare, as CloudFormation would write them."""
    for child in module.get("child_modules", []):
        yield from from_terraform(child)
    for resource in module.get("resources", []):
        kind, values = resource["type"], resource["values"]
        if resource["mode"] != "managed":
            continue
        if kind in ("aws_iam_role_policy", "aws_iam_policy"):
            yield resource["address"], {"Type": "AWS::IAM::Policy", "Properties": {"PolicyDocument": json.loads(values["policy"])}}
        elif kind == "aws_iam_role_policy_attachment" and ":aws:policy/" in values["policy_arn"]:
            yield resource["address"], {"Type": "AWS::IAM::Role", "Properties": {"ManagedPolicyArns": [values["policy_arn"]]}}
        elif kind in TERRAFORM_TYPES:
            properties = renamed(values)
            properties["Dimensions"] = [{"Name": name, "Value": value} for name, value in values.get("dimensions", {}).items()]
            properties["RedrivePolicy"] = json.loads(values.get("redrive_policy") or "null")
            yield resource["address"], {"Type": TERRAFORM_TYPES[kind], "Properties": properties}


def renamed(value):
    """Terraform writes names in snake case, and a block as a list of one."""
    if isinstance(value, list) and len(value) == 1 and isinstance(value[0], dict):
        return renamed(value[0])
    if not isinstance(value, dict):
        return value
    return {TERRAFORM_NAMES.get(name, name.title().replace("_", "")): renamed(it) for name, it in value.items()}
