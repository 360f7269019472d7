"""Calls the recipes as Lambda does. Each event names its function, as in "from_table.handler". With a queue, it starts the poller instead."""

import json
import sys
from pkgutil import resolve_name

from lambda_inbox.testing import LambdaContext, deliver_with_failure


def call(path, fails=False, **event):
    if not fails:
        return resolve_name(path)(event, LambdaContext())
    results = deliver_with_failure(resolve_name(path), event)
    return {"batchItemFailures": [], "results": [{"outcome": it.outcome, "reason": it.reason} for it in results]}


answers, sys.stdout = sys.stdout, sys.stderr
options = json.loads(sys.argv[2])
sys.path[:0] = options.get("folders", [])
if "queue" in options:
    resolve_name("poller.poll")(resolve_name(options["path"]), options["queue"], options["seconds"])
    sys.exit()
for line in sys.stdin:
    try:
        response = call(**json.loads(line)["event"])
    except Exception as error:  # noqa: BLE001 - Lambda reports each error
        response = {"error": repr(error)}
    print(json.dumps(response), file=answers, flush=True)
