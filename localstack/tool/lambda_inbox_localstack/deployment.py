"""Deploys a packaged template, runs its migration, and starts its functions.

A running stack is never updated, because LocalStack reports success for an update that failed.
"""

import copy
import functools
import json
import re
import time
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

from . import BEFORE_HINT, BUCKET, DATABASE_SECRET, MIGRATION_FAILED, START_ONLY, TABLES, Failure, say
from .emulator import REGION
from .template import NESTED, Template, properties_of

STACK = "local"
# A deployment includes its migration, which can take 15 minutes.
DEPLOY_SECONDS = 1500
# The parameters that we set if the template has them. `deploy` replaces the placeholders, here and in the user's values.
PROVIDED = {
    "DatabaseUrl": "{url}",
    "DatabaseHost": "{host}",
    "DatabasePort": "{port}",
    "DatabaseName": "{dbname}",
    "DatabaseSecretArn": "{secret}",
    "AlarmTopicArn": "{topic}",
}
# These are only set if they have no default.
NETWORK = {"SubnetIds": "subnet-00000000", "SecurityGroupIds": "sg-00000000"}


def choose_parameters(templates: dict[str, Template], given: dict[str, str]) -> dict[str, dict[str, str]]:
    """Returns the parameters of each stack. A given value goes to every template that declares the parameter."""
    declared = {stack: template.get("Parameters") or {} for stack, template in templates.items()}
    names = {name: None for parameters in declared.values() for name in parameters}
    if unknown := given.keys() - names.keys():
        raise Failure(f"the template has no parameter {min(unknown)}. Its parameters are: {', '.join(names) or 'none'}.")
    return {stack: _choose(parameters, given) for stack, parameters in declared.items()}


def no_echo_values(templates: dict[str, Template], parameters: dict[str, dict[str, str]]) -> Iterator[str]:
    for stack, template in templates.items():
        for name, parameter in (template.get("Parameters") or {}).items():
            if str(parameter.get("NoEcho")).lower() == "true":
                yield str(parameters[stack].get(name, parameter.get("Default", "")))


def _choose(declared: dict[str, Any], given: dict[str, str]) -> dict[str, str]:
    required = {name for name, parameter in declared.items() if "Default" not in parameter}
    chosen = {name: value for name, value in _with_prefixed(PROVIDED).items() if name in declared}
    chosen |= {name: value for name, value in _with_prefixed(NETWORK).items() if name in required}
    chosen = {name: value for name, value in chosen.items() if not _is_from_ssm(declared[name])} | given
    if missing := sorted(required - chosen.keys()):
        raise Failure(f"the template needs more parameters. Pass {' '.join(f'--parameter {name}=VALUE' for name in missing)}.")
    return {name: value for name, value in chosen.items() if name in declared}


def _with_prefixed(values: dict[str, str]) -> dict[str, str]:
    """The command `add` prefixes its parameters, so that they can't collide with the user's."""
    return values | {f"Inbox{name}": value for name, value in values.items()}


def deploy(templates: dict[str, Template], parameters: dict[str, dict[str, str]], database: dict[str, str]) -> dict[str, str]:
    """Deploys the stacks in order. Returns their outputs, their nested functions, and the URL of each queue under its logical ID."""
    login = {name: value for name, value in database.items() if name != "url"} | {"port": int(database["port"])}
    # Existing tests may pass {dbname} as the secret's name.
    _aws("secretsmanager").create_secret(Name=database["dbname"], SecretString=json.dumps(login))
    values = database | {
        "secret": _aws("secretsmanager").create_secret(Name=DATABASE_SECRET, SecretString=json.dumps(login))["ARN"],
        "topic": _aws("sns").create_topic(Name="local-alarms")["TopicArn"],
    }
    _aws("s3", REGION).create_bucket(Bucket=BUCKET, CreateBucketConfiguration={"LocationConstraint": REGION})

    def fill(text: str) -> str:
        return re.sub(r"\{(\w+)\}", lambda found: values.get(found[1], found[0]), text)

    outputs: dict[str, str] = {}
    for stack, template in templates.items():
        outputs |= _create(stack, template, {name: fill(value) for name, value in parameters[stack].items()})
        values |= outputs
    return _nested_function_names() | _queue_urls() | outputs


def migrate(template: Template, outputs: dict[str, str], state: Path) -> None:
    """Invokes the function in the MigrateFunctionName output, unless the deployment has run it for a custom resource."""
    migrated = [file.name for file in state.glob("migrated/*")]
    function = outputs.get("MigrateFunctionName")
    if not function and not migrated:
        say(f"Skipping the migration, because no {TABLES} resource or MigrateFunctionName output names a local function.")
    # The output may be an ARN.
    if not function or function.rpartition(":function:")[2].partition(":")[0] in migrated:
        return
    if not migrated and TABLES not in str(template):
        say(f"warning: only an output names the migration, so a deployment to AWS won't run it. Add a {TABLES} resource.")
    say("Running the migration ...")
    if error := _error_of(function, "{}"):
        raise Failure(f"{MIGRATION_FAILED} in {function}: {error}")


def start_functions(template: Template) -> None:
    """Fails if a consumer can't start. Any other function only gets a warning, because the test may not need it."""
    consumers = set()
    for mapping in _aws("lambda").list_event_source_mappings()["EventSourceMappings"]:
        function = mapping["FunctionArn"].split(":")[6]
        consumers.add(function)
        if ":sqs:" in mapping.get("EventSourceArn", "") and not mapping.get("FunctionResponseTypes"):
            say(
                f"warning: Lambda ignores the responses of {function}, so its inbox processes nothing, or loses failed messages if "
                "LAMBDA_INBOX_REPORT_BATCH_ITEM_FAILURES is on. Add FunctionResponseTypes: [ReportBatchItemFailures]."
            )
    if not consumers:
        if "Custom::RemoteStack" in str(template):
            raise Failure("no function consumes a queue. If the consumer is in a nested stack, that stack must be a local file.")
        say("warning: no function consumes a queue. Check the template's Events and Conditions.")
    for function in _aws("lambda").get_paginator("list_functions").paginate().search("Functions[].FunctionName"):
        if error := _error_of(function, START_ONLY):
            if function in consumers:
                raise Failure(f"{function} cannot start: {error}")
            say(f"warning: {function} cannot start: {error}")


def is_consumed(queue_url: str) -> bool:
    mappings = _aws("lambda").list_event_source_mappings()["EventSourceMappings"]
    return any(mapping["EventSourceArn"].endswith(f":{queue_url.rpartition('/')[2]}") for mapping in mappings)


@functools.cache
def _aws(service: str, region: str | None = None) -> Any:
    return boto3.client(service, region, config=Config(read_timeout=1000, retries={"total_max_attempts": 1}))


def _upload(template: Template) -> str:
    for _, properties, key in properties_of(template, NESTED):
        if isinstance(properties.get(key), dict) and "Resources" in properties[key]:
            properties[key] = _upload(properties[key])
    name = f"{uuid.uuid4().hex}.json"
    _aws("s3").put_object(Bucket=BUCKET, Key=name, Body=json.dumps(template, default=str))
    return f"{_aws('s3').meta.endpoint_url}/{BUCKET}/{name}"


def _create(stack: str, template: Template, parameters: dict[str, str]) -> dict[str, str]:
    for name, declared in (template.get("Parameters") or {}).items():
        path = parameters.get(name, declared.get("Default"))
        # LocalStack would say that the parameter has no value.
        if _is_from_ssm(declared) and not _aws("ssm").get_parameters(Names=[path])["Parameters"]:
            raise _not_deployed(f"Parameters.{name}: the SSM parameter {path} does not exist. {BEFORE_HINT}")
    try:
        _aws("cloudformation").create_stack(
            StackName=stack,
            TemplateURL=_upload(copy.deepcopy(template)),
            Parameters=[{"ParameterKey": name, "ParameterValue": value} for name, value in parameters.items()],
            Capabilities=["CAPABILITY_NAMED_IAM", "CAPABILITY_AUTO_EXPAND"],
        )
    except ClientError as error:
        raise _not_deployed(error.response["Error"]["Message"]) from None
    return {output["OutputKey"]: str(output["OutputValue"]) for output in _wait_for_stack(stack).get("Outputs", [])}


def _is_from_ssm(parameter: dict[str, Any]) -> bool:
    return parameter.get("Type", "").startswith("AWS::SSM::Parameter::Value")


def _wait_for_stack(name: str) -> dict[str, Any]:
    until = time.monotonic() + DEPLOY_SECONDS
    while True:
        [stack] = _aws("cloudformation").describe_stacks(StackName=name)["Stacks"]
        if not stack["StackStatus"].endswith("IN_PROGRESS") or time.monotonic() > until:
            break
        time.sleep(0.5)
    # LocalStack also reports CREATE_COMPLETE after some failures. The first failure is the cause of the others.
    for event in _events():
        if re.search("FAILED|ROLLBACK", event["ResourceStatus"]) and (reason := event.get("ResourceStatusReason")):
            raise _not_deployed(f"{event['LogicalResourceId']}: {reason}".removeprefix(f"{STACK}: "))
    if stack["StackStatus"] != "CREATE_COMPLETE":
        raise _not_deployed(f"The stack is {stack['StackStatus']}.")
    return stack


def _events() -> list[dict[str, Any]]:
    """Returns the events of all stacks, including nested stacks, oldest first."""
    stacks = _aws("cloudformation")
    events = [
        event
        for stack in stacks.describe_stacks()["Stacks"]
        for event in reversed(stacks.describe_stack_events(StackName=stack["StackId"])["StackEvents"])
    ]
    return sorted(events, key=lambda event: event["Timestamp"])


def _nested_function_names() -> dict[str, str]:
    """Returns the outputs with which inbox.yaml and alarms.yaml name functions. Their queue URLs would only be valid on AWS."""
    outputs = [output for stack in _aws("cloudformation").describe_stacks()["Stacks"] for output in stack.get("Outputs", [])]
    return {output["OutputKey"]: output["OutputValue"] for output in outputs if output["OutputKey"].endswith("FunctionName")}


def _queue_urls() -> dict[str, str]:
    """If several stacks use a logical ID, the main stack's queue wins."""
    events = sorted(_events(), key=lambda event: event["StackName"] == STACK)
    created = [event for event in events if (event["ResourceType"], event["ResourceStatus"]) == ("AWS::SQS::Queue", "CREATE_COMPLETE")]
    return {event["LogicalResourceId"]: event["PhysicalResourceId"] for event in created}


def _not_deployed(reason: str) -> Failure:
    # Lambda's error for oversized variables ends with their values, which include the password.
    reason = reason.partition(" String measured")[0]
    fix = "Correct the template, --parameter or --region. If only LocalStack rejects a resource, give that resource a Condition."
    return Failure(f"the deployment failed:\n  {reason}" + ("" if BEFORE_HINT in reason or MIGRATION_FAILED in reason else f"\n{fix}"))


def _error_of(function: str, event: str) -> str | None:
    try:
        response = _aws("lambda").invoke(FunctionName=function, Payload=event)
    except ClientError as error:
        return error.response["Error"]["Message"]
    payload = response["Payload"].read().decode(errors="replace")
    if "FunctionError" not in response:
        return None
    try:
        return json.loads(payload)["errorMessage"] or payload
    except (ValueError, KeyError, TypeError):
        return payload or "no details"
