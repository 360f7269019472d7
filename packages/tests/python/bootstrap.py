"""Runs the handler of the module that the command line names, as Lambda's runtime for Python does."""

import importlib
import json
import os
import sys
import time
from types import SimpleNamespace
from urllib.request import urlopen

handler = importlib.import_module(sys.argv[1]).handler
api = f"http://{os.environ['AWS_LAMBDA_RUNTIME_API']}/2018-06-01/runtime/invocation"

while True:
    with urlopen(f"{api}/next") as invocation:
        event, headers = json.load(invocation), invocation.headers
    ends = int(headers["Lambda-Runtime-Deadline-Ms"])
    context = SimpleNamespace(get_remaining_time_in_millis=lambda ends=ends: ends - 1000 * time.time())
    try:
        kind, answer = "response", handler(event, context)
    except Exception as error:  # noqa: BLE001 - Lambda reports any error
        kind, answer = "error", {"errorType": type(error).__name__, "errorMessage": str(error)}
    urlopen(f"{api}/{headers['Lambda-Runtime-Aws-Request-Id']}/{kind}", json.dumps(answer).encode()).close()
