"""Checks that a deployed function verifies its database's certificate, without a setting that asks for it."""

import json
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

from harness import ROOT, Case, Project, aws, logs, payment

sys.path.append(str(ROOT / "packages/tests/support"))

from ports import listen
from tls_front import REMOTE, REMOTE_FOR_RUST, TlsFront

# As in docs/guide/troubleshooting.md.
REFUSALS = {"rust": "unknown authority", "typescript": "authority is unknown", "python": "certificate verify failed"}
UNSHARE = "unshare --map-root-user --mount"
CAN_MOUNT = subprocess.run(f"{UNSHARE} true", shell=True, capture_output=True, check=False).returncode == 0


def assert_verifies_the_certificate(case: Case, project: Project, consumer: str, queue_arn: str):
    front = TlsFront(listen())
    case.addCleanup(front.stop)
    deployed = aws("lambda").get_function_configuration(FunctionName=consumer)["Environment"]["Variables"]
    host = REMOTE_FOR_RUST if project.language == "rust" else REMOTE
    remote = deployed | {"LAMBDA_INBOX_DB_HOST": host, "LAMBDA_INBOX_DB_PORT": str(front.port)}

    def is_processed(payment_id: str, **variables: str) -> bool:
        aws("lambda").update_function_configuration(FunctionName=consumer, Environment={"Variables": remote | variables})
        aws("lambda").get_waiter("function_updated_v2").wait(FunctionName=consumer)
        source = {"eventSource": "aws:sqs", "eventSourceARN": queue_arn}
        record = source | {"messageId": payment_id, "body": payment(payment_id), "attributes": {}}
        aws("lambda").invoke(FunctionName=consumer, Payload=json.dumps({"Records": [record]}))
        return bool(project.database.query("SELECT id FROM payment WHERE id = %s", payment_id))

    case.assertFalse(is_processed("unknown"))
    case.wait_for(consumer, "The refusal of the certificate", lambda: REFUSALS[project.language] in logs(consumer))
    case.assertTrue(is_processed("configured", LAMBDA_INBOX_DB_CA=front.authority), logs(consumer))
    other_name = {"LAMBDA_INBOX_DB_HOST": "localhost", "LAMBDA_INBOX_DB_TLS": "verify-full"}
    case.assertFalse(is_processed("other-name", LAMBDA_INBOX_DB_CA=front.authority, **other_name))
    if project.language == "typescript" and CAN_MOUNT:
        path = f"{node_as_on_lambda(front.authority).parent}:{project.variables['PATH']}"
        case.assertTrue(is_processed("from-the-runtime", PATH=path), logs(consumer))


def node_as_on_lambda(authority: str) -> Path:
    """A `node` that sees the certificate where Lambda has Amazon's. Its /var is private, so the machine's stays unchanged."""
    steps = 'mount -t tmpfs tmpfs /var; mkdir /var/runtime; cp "$0" /var/runtime/ca-cert.pem; exec "$@"'
    node = Path(authority).with_name("node")
    node.write_text(f'#!/bin/sh\nexec {UNSHARE} sh -ec {shlex.join([steps, authority, shutil.which("node")])} "$@"\n')
    node.chmod(0o755)
    return node
