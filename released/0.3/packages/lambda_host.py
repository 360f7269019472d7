"""Calls a module's functions as Lambda does. Each line of the input has a name and an event. An error ends the process."""

import importlib
import json
import pathlib
import sys

from lambda_inbox.testing import LambdaContext

file = pathlib.Path(sys.argv[1])
sys.path[0] = str(file.parent)
module = importlib.import_module(file.stem)
for line in sys.stdin:
    name, event = json.loads(line)
    answer = getattr(module, name)(event, LambdaContext(timeout=120))
    print(f"\nanswer {json.dumps(answer)}", flush=True)
