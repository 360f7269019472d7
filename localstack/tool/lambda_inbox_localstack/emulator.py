"""Starts and stops LocalStack. Run as a module, this file implements the repository's `with_localstack`."""

import http.client
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from . import Failure, processes

READY_SECONDS = 300
REGION = "eu-central-1"


@contextmanager
def running(state: Path, region: str = REGION, **settings: str) -> Iterator[dict[str, str]]:
    """Keeps LocalStack's files in `state`, and yields the environment variables that direct an AWS client to it."""
    port = _free_port()
    for folder in "home", "tmp", "processes":
        (state / folder).mkdir(parents=True)
    with open(state / "localstack.log", "wb") as log:
        server = subprocess.Popen(
            [sys.executable, "-m", "lambda_inbox_localstack.server"],
            cwd=state,
            env=_settings(state, port) | settings,
            # The server exits when this pipe closes, even if we are killed.
            stdin=subprocess.PIPE,
            stdout=log,
            stderr=subprocess.STDOUT,
            # A terminal's Ctrl-C is for the command; LocalStack ends after it.
            start_new_session=True,
        )
    try:
        _wait_until_ready(server, port, state)
        no_proxy = ",".join(filter(None, [os.environ.get("no_proxy") or os.environ.get("NO_PROXY"), "127.0.0.1"]))
        yield {
            "AWS_ENDPOINT_URL": f"http://127.0.0.1:{port}",
            "AWS_REGION": region,
            "AWS_DEFAULT_REGION": region,
            "AWS_ACCESS_KEY_ID": "test",
            "AWS_SECRET_ACCESS_KEY": "test",
            "AWS_EC2_METADATA_DISABLED": "true",
            "NO_PROXY": no_proxy,
            "no_proxy": no_proxy,
        }
    finally:
        # LocalStack has nothing to save, and its own shutdown takes seconds. Pause it first, so that it restarts no function.
        server.send_signal(signal.SIGSTOP)
        processes.signal_tree(server.pid, signal.SIGKILL)
        server.communicate()


def _settings(state: Path, port: int) -> dict[str, str]:
    return {
        "PATH": os.environ["PATH"],
        "HOME": str(state / "home"),
        "TMPDIR": str(state / "tmp"),
        "FILESYSTEM_ROOT": str(state / "files"),
        "GATEWAY_LISTEN": f"127.0.0.1:{port}",
        # The default server would listen on every address.
        "GATEWAY_SERVER": "hypercorn",
        # The default host name needs a name server on the internet.
        "LOCALSTACK_HOST": f"127.0.0.1:{port}",
        "SQS_ENDPOINT_STRATEGY": "path",
        "LAMBDA_RUNTIME_EXECUTOR": "process",
        "LAMBDA_RUNTIME_ENVIRONMENT_TIMEOUT": "90",
        "LAMBDA_PROCESS_FOLDER": str(state / "processes"),
        "LAMBDA_EVENT_SOURCE_MAPPING_POLL_INTERVAL_SEC": "0.2",
        "LAMBDA_EVENT_SOURCE_MAPPING_MAX_BACKOFF_ON_EMPTY_POLL_SEC": "1",
        # Otherwise LocalStack mistakes any container that it runs in for its own image.
        "OVERRIDE_IN_DOCKER": "0",
        "DOCKER_HOST": "unix:///nonexistent/docker.sock",
        # Nothing leaves this machine.
        "AWS_EC2_METADATA_DISABLED": "true",
        "DISABLE_EVENTS": "1",
        "SKIP_SSL_CERT_DOWNLOAD": "1",
        "DNS_ADDRESS": "0",
        "DEBUG": os.environ.get("LOCALSTACK_DEBUG", "0"),
        # LocalStack doesn't support custom resources, and our templates have one.
        "CFN_IGNORE_UNSUPPORTED_RESOURCE_TYPES": "1",
    }


def _free_port() -> int:
    wanted = os.environ.get("LOCALSTACK_PORT") or "0"
    try:
        with socket.create_server(("127.0.0.1", int(wanted))) as listener:
            return listener.getsockname()[1]
    except (OSError, ValueError, OverflowError):
        raise Failure(f"LOCALSTACK_PORT={wanted} is not a free port. Choose another port, or unset the variable.") from None


def _wait_until_ready(server: subprocess.Popen, port: int, state: Path) -> None:
    until = time.monotonic() + READY_SECONDS
    while time.monotonic() < until and server.poll() is None:
        with suppress(OSError), closing(http.client.HTTPConnection("127.0.0.1", port, timeout=30)) as connection:
            connection.request("GET", "/_localstack/health")
            if b'"sqs"' in connection.getresponse().read():
                return
        time.sleep(0.1)
    log = (state / "localstack.log").read_text(errors="replace")
    raise Failure(f"LocalStack did not start. Its log ends with:\n{log[-2000:]}")


def main(state: Path, command: list[str]) -> int:
    shutil.rmtree(state, ignore_errors=True)
    with processes.cleanup() as cleanup:
        variables = os.environ | cleanup.enter_context(running(state))
        return processes.run(command, variables | {"LOCALSTACK_PYTHON": sys.executable, "LOCALSTACK_STATE": str(state)})


if __name__ == "__main__":
    try:
        sys.exit(main(Path(sys.argv[1]).resolve(), sys.argv[2:]))
    except Failure as failure:
        sys.exit(f"error: {failure}")
