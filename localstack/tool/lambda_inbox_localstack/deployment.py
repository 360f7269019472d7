"""Deploys a packaged template, runs its migration, and starts its functions."""

import functools
import json
import re
import time
import uuid
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

from . import START_ONLY, Failure, say
from .emulator import REGION
from .template import NESTED, Template, properties_of

STACK = "local"
BUCKET = "lambda-inbox-templates"
DEPLOY_SECONDS = 600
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


def choose_parameters(template: Template, given: dict[str, str]) -> dict[str, str]:
    declared = template.get("Parameters") or {}
    if unknown := given.keys() - declared.keys():
        raise Failure(f"the template has no parameter {min(unknown)}. Its parameters are: {', '.join(declared) or 'none'}.")
    required = {name for name, parameter in declared.items() if "Default" not in parameter}
    chosen = {name: value for name, value in PROVIDED.items() if name in declared}
    chosen |= {name: value for name, value in NETWORK.items() if name in required} | given
    if missing := sorted(required - chosen.keys()):
        raise Failure(f"the template needs more parameters. Pass {' '.join(f'--parameter {name}=VALUE' for name in missing)}.")
    return chosen


def deploy(template: Template, parameters: dict[str, str], database: dict[str, str]) -> dict[str, str]:
    """Returns the stack's outputs."""
    login = {name: value for name, value in database.items() if name != "url"} | {"port": int(database["port"])}
    values = database | {
        "secret": _aws("secretsmanager").create_secret(Name=database["dbname"], SecretString=json.dumps(login))["ARN"],
        "topic": _aws("sns").create_topic(Name="local-alarms")["TopicArn"],
    }
    filled = {name: re.sub(r"\{(\w+)\}", lambda found: values.get(found[1], found[0]), value) for name, value in parameters.items()}
    _aws("s3").create_bucket(Bucket=BUCKET, CreateBucketConfiguration={"LocationConstraint": REGION})
    try:
        _aws("cloudformation").create_stack(
            StackName=STACK,
            TemplateURL=_upload(template),
            Parameters=[{"ParameterKey": name, "ParameterValue": value} for name, value in filled.items()],
            Capabilities=["CAPABILITY_NAMED_IAM", "CAPABILITY_AUTO_EXPAND"],
        )
    except ClientError as error:
        raise _not_deployed([error.response["Error"]["Message"]]) from None
    return {output["OutputKey"]: str(output["OutputValue"]) for output in _wait_for_stack().get("Outputs", [])}


def migrate(template: Template, outputs: dict[str, str]) -> None:
    """LocalStack reports a custom resource as created without invoking its function, so we invoke it."""
    resources = _aws("cloudformation").describe_stack_resources(StackName=STACK)["StackResources"]
    names = {resource["LogicalResourceId"]: resource.get("PhysicalResourceId") for resource in resources}
    functions = [outputs.get("MigrateFunctionName")]
    for _, properties, key in properties_of(template, {"Custom::LambdaInboxTables": "ServiceToken"}):
        match properties.get(key):
            case {"Fn::GetAtt": [logical_id, "Arn"]}:
                functions.append(names.get(logical_id))
    if not any(functions):
        say("Skipping the migration, because the template has no Custom::LambdaInboxTables resource or MigrateFunctionName output.")
    for function in dict.fromkeys(filter(None, functions)):
        say("Running the migration ...")
        if error := _error_of(function, "{}"):
            raise Failure(f"the migration failed in {function}: {error}")


def start_functions() -> None:
    """Fails if a consumer can't start. Any other function only gets a warning, because the test may not need it."""
    consumers = set()
    for mapping in _aws("lambda").list_event_source_mappings()["EventSourceMappings"]:
        function = mapping["FunctionArn"].split(":")[6]
        consumers.add(function)
        if ":sqs:" in mapping.get("EventSourceArn", "") and not mapping.get("FunctionResponseTypes"):
            say(f"warning: Lambda deletes the failed messages of {function}. Add FunctionResponseTypes: [ReportBatchItemFailures].")
    for function in _aws("lambda").get_paginator("list_functions").paginate().search("Functions[].FunctionName"):
        if error := _error_of(function, START_ONLY):
            if function in consumers:
                raise Failure(f"{function} cannot start: {error}")
            say(f"warning: {function} cannot start: {error}")


@functools.cache
def _aws(service: str) -> Any:
    return boto3.client(service, config=Config(read_timeout=1000, retries={"total_max_attempts": 1}))


def _upload(template: Template) -> str:
    for _, properties, key in properties_of(template, NESTED):
        if isinstance(properties.get(key), dict) and "Resources" in properties[key]:
            properties[key] = _upload(properties[key])
    name = f"{uuid.uuid4().hex}.json"
    _aws("s3").put_object(Bucket=BUCKET, Key=name, Body=json.dumps(template, default=str))
    return f"{_aws('s3').meta.endpoint_url}/{BUCKET}/{name}"


def _wait_for_stack() -> dict[str, Any]:
    stacks = _aws("cloudformation")
    until = time.monotonic() + DEPLOY_SECONDS
    while True:
        [stack] = stacks.describe_stacks(StackName=STACK)["Stacks"]
        if stack["StackStatus"] == "CREATE_COMPLETE":
            return stack
        if not stack["StackStatus"].endswith("IN_PROGRESS") or time.monotonic() > until:
            break
        time.sleep(0.5)
    reasons = [
        f"{event['LogicalResourceId']}: {event['ResourceStatusReason']}"
        for each in stacks.describe_stacks()["Stacks"]
        for event in stacks.describe_stack_events(StackName=each["StackId"])["StackEvents"]
        if "FAILED" in event["ResourceStatus"] and event.get("ResourceStatusReason")
    ]
    raise _not_deployed(reasons or [f"The stack is {stack['StackStatus']}."])


def _not_deployed(reasons: list[str]) -> Failure:
    fix = "Correct the template or its parameters. If only LocalStack rejects a resource, give that resource a Condition."
    return Failure("\n  ".join(["the deployment failed:", *dict.fromkeys(reasons)]) + f"\n{fix}")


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
