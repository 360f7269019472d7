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
    response = handler(event, SimpleNamespace(get_remaining_time_in_millis=lambda ends=ends: ends - 1000 * time.time()))
    urlopen(f"{api}/{headers['Lambda-Runtime-Aws-Request-Id']}/response", json.dumps(response).encode()).close()
