"""Runs a Python handler against the Runtime API, on the user's interpreter. The arguments are the folders of the layers and boto3."""

import importlib
import json
import logging
import sys
import time
import traceback
from email.message import Message
from http.client import HTTPConnection
from os import environ
from types import SimpleNamespace

BASE = "/2018-06-01/runtime"
api = HTTPConnection(environ["AWS_LAMBDA_RUNTIME_API"])


def post(path: str, value: object) -> None:
    # Like Lambda, encode a Decimal as a number.
    api.request("POST", f"{BASE}/{path}", json.dumps(value, default=float))
    api.getresponse().read()


def report(path: str, error: Exception) -> None:
    traceback.print_exc()
    post(f"{path}/error", {"errorType": type(error).__name__, "errorMessage": str(error)})


def context_of(headers: Message) -> SimpleNamespace:
    return SimpleNamespace(
        aws_request_id=headers["Lambda-Runtime-Aws-Request-Id"],
        invoked_function_arn=headers["Lambda-Runtime-Invoked-Function-Arn"],
        function_name=environ["AWS_LAMBDA_FUNCTION_NAME"],
        function_version=environ["AWS_LAMBDA_FUNCTION_VERSION"],
        memory_limit_in_mb=environ["AWS_LAMBDA_FUNCTION_MEMORY_SIZE"],
        log_group_name=environ["AWS_LAMBDA_LOG_GROUP_NAME"],
        log_stream_name=environ["AWS_LAMBDA_LOG_STREAM_NAME"],
        identity=None,
        client_context=None,
        get_remaining_time_in_millis=lambda: int(headers["Lambda-Runtime-Deadline-Ms"]) - int(time.time() * 1000),
    )


def main() -> None:
    sys.path[:1] = [environ["LAMBDA_TASK_ROOT"], *sys.argv[1:]]
    level = environ.get("AWS_LAMBDA_LOG_LEVEL", "WARN").upper().replace("TRACE", "DEBUG")
    logging.basicConfig(level=level, format="[%(levelname)s] %(message)s")
    module, _, name = environ["_HANDLER"].replace("/", ".").rpartition(".")
    try:
        handler = getattr(importlib.import_module(module), name)
    except Exception as error:  # noqa: BLE001 - Lambda reports any error
        return report("init", error)
    while True:
        api.request("GET", f"{BASE}/invocation/next")
        invocation = api.getresponse()
        context = context_of(invocation.headers)
        path = f"invocation/{context.aws_request_id}"
        try:
            post(f"{path}/response", handler(json.load(invocation), context))
        except Exception as error:  # noqa: BLE001
            report(path, error)


if __name__ == "__main__":
    main()
