"""Acts on the stack that lambda-inbox-localstack has deployed. Each command prints JSON."""

# A test starts this program for each step, so it avoids boto3, which takes most of a second to load.

import argparse
import json
import os
import sys
import time
import uuid
from collections.abc import Iterator
from contextlib import closing, contextmanager, nullcontext
from http.client import HTTPConnection
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlsplit

from . import REDELIVER, Failure, say, usage


def send(queue_url: str, body: str, group: str, redeliver: bool, fail_commit: str | None, timeout: float) -> dict[str, Any]:
    """Send a message, and wait until it is deleted or moved to the DLQ."""
    options: dict[str, Any] = {}
    if queue_url.endswith(".fifo"):
        options |= {"MessageGroupId": group, "MessageDeduplicationId": uuid.uuid4().hex}
    if redeliver:
        options["MessageAttributes"] = {REDELIVER: {"DataType": "String", "StringValue": "once"}}
    with nullcontext() if fail_commit is None else _failing_commits(fail_commit):
        sent = wait(_sqs("SendMessage", QueueUrl=queue_url, MessageBody=body, **options)["MessageId"], timeout)
    if fail_commit is not None and sent["result"] == "deleted":
        say(f"warning: the message was deleted. Check that its key is {fail_commit} and is new, and that ReportBatchItemFailures is set.")
    return sent


def wait(message_id: str, timeout: float) -> dict[str, Any]:
    """Wait until a message that you sent yourself is deleted or moved to the DLQ."""
    file = Path(os.environ["INBOX_STACK"], "deliveries", message_id)
    until = time.monotonic() + timeout
    while True:
        events = file.read_text().split() if file.is_file() else []
        for position, event in enumerate(events):
            if event != "received":
                return {"messageId": message_id, "result": event, "receives": position}
        if time.monotonic() > until:
            needed = "a DLQ, and that the handler returns" if events else "an enabled event source mapping"
            raise Failure(
                f"{message_id} has no result after {timeout:g} s and {len(events)} receives. Check that its queue has {needed}. "
                "If the queue has DelaySeconds or a batching window, raise --timeout."
            )
        time.sleep(0.05)


def receive(queue_url: str, timeout: float) -> dict[str, Any]:
    """Take the next message from a queue that has no consumer, such as a DLQ."""
    until = time.monotonic() + timeout
    while True:
        for message in _sqs("ReceiveMessage", QueueUrl=queue_url, WaitTimeSeconds=1).get("Messages", []):
            _sqs("DeleteMessage", QueueUrl=queue_url, ReceiptHandle=message["ReceiptHandle"])
            return {"messageId": message["MessageId"], "body": message["Body"]}
        if time.monotonic() > until:
            raise Failure(f"no message arrived in {queue_url} within {timeout:g} s")


def invoke(function: str, event: str) -> Any:
    """Invoke a function, such as the prune, and print its response."""
    return _post("lambda", f"/2015-03-31/functions/{quote(function)}/invocations", event, {})


@contextmanager
def _failing_commits(key: str) -> Iterator[None]:
    """Adds a deferred trigger, so that the handler makes all of its writes before the transaction fails."""
    import psycopg
    from psycopg.sql import SQL, Identifier

    # `join` recognizes this prefix, and doesn't fire the trigger when the application commits a transaction of its own.
    name = Identifier(f"fail_commit_{uuid.uuid4().hex}")
    function = SQL("CREATE FUNCTION {}() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE 'failed on purpose by --fail-commit'; END$$")
    trigger = SQL(
        "CREATE CONSTRAINT TRIGGER {0} AFTER INSERT ON {1} INITIALLY DEFERRED FOR EACH ROW WHEN (NEW.message_id = {2}) EXECUTE FUNCTION {0}()"
    )
    with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as database:
        tables = database.execute(
            "SELECT table_schema, table_name FROM information_schema.columns "
            "WHERE table_name IN ('inbox', 'inbox_by_time') AND column_name = 'fingerprint'"
        ).fetchall()
        if not tables:
            raise Failure("--fail-commit needs the inbox's tables in DATABASE_URL. Run the migration first.")
        database.execute(function.format(name))
        try:
            for table in tables:
                database.execute(trigger.format(name, Identifier(*table), key))
            yield
        finally:
            # Dropping the triggers would lock out the consumers of a parallel test.
            disarm = SQL("CREATE OR REPLACE FUNCTION {}() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'")
            database.execute(disarm.format(name))


def _sqs(action: str, **request: Any) -> Any:
    return _post("sqs", "/", json.dumps(request), {"X-Amz-Target": f"AmazonSQS.{action}", "Content-Type": "application/x-amz-json-1.0"})


def _post(service: str, path: str, body: str, headers: dict[str, str]) -> Any:
    # LocalStack reads the Region and the service from the signature, but doesn't verify it.
    scope = f"test/20000101/{os.environ['AWS_REGION']}/{service}/aws4_request"
    headers["Authorization"] = f"AWS4-HMAC-SHA256 Credential={scope}, SignedHeaders=host, Signature=0"
    with closing(HTTPConnection(urlsplit(os.environ["AWS_ENDPOINT_URL"]).netloc)) as connection:
        connection.request("POST", path, body.encode(), headers)
        response = connection.getresponse()
        text = response.read().decode()
    if response.status != 200 or response.getheader("X-Amz-Function-Error"):
        raise Failure(f"the request to {service} failed: {text}")
    return json.loads(text or "null")


def _not_empty(text: str) -> str:
    if not text:
        raise argparse.ArgumentTypeError("it is empty. Check that your template has the queue or output that you passed.")
    return text


def main() -> None:
    parser = argparse.ArgumentParser(
        "inbox-stack", description=__doc__, epilog=usage.CLIENT, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    commands = parser.add_subparsers(required=True)
    for action, subject in (send, "queue_url"), (wait, "message_id"), (receive, "queue_url"), (invoke, "function"):
        command = commands.add_parser(action.__name__, help=action.__doc__, description=action.__doc__)
        command.set_defaults(action=action)
        command.add_argument(subject, type=_not_empty)
        if action is invoke:
            command.add_argument("event", nargs="?", default="{}")
        else:
            command.add_argument("--timeout", type=float, default=120, metavar="SECONDS", help="how long to wait (default: 120)")
    sending = commands.choices["send"]
    sending.add_argument("body")
    sending.add_argument("--group", default="test", help="the message group on a FIFO queue (default: test)")
    sending.add_argument("--redeliver", action="store_true", help="deliver the message again after it has committed")
    sending.add_argument("--fail-commit", metavar="KEY", help="fail each commit of this key, after the handler has run")
    if not os.path.isdir(os.environ.get("INBOX_STACK", "")) and not {"-h", "--help"} & set(sys.argv):
        sys.exit(
            "error: INBOX_STACK does not name a running stack. Run your test as `lambda-inbox-localstack COMMAND`, "
            "or as `sh localstack.sh COMMAND` in a generated project."
        )
    arguments = vars(parser.parse_args())
    try:
        print(json.dumps(arguments.pop("action")(**arguments)))
    except (Failure, OSError) as failure:
        sys.exit(f"error: {failure}")


if __name__ == "__main__":
    main()
