"""What the brokers have in common."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Protocol, TypedDict

# The topic or the queue. The test kit's events have the same name.
NAME = "orders"
HOST = "127.0.0.1"
# For a server on a busy machine.
PATIENCE_S = 150
# How long one receive waits for a message.
WAIT_S = 0.05


class Item(TypedDict):
    """The test kit's `source::Item`. Bytes are lists of numbers, and the time is in milliseconds."""

    partition: int
    offset: int
    key: str | None
    id: str | None
    body: list[int] | None
    headers: list[tuple[str, list[int]]]
    sent_at: int


class Broker(Protocol):
    def send(self, items: list[Item]) -> None:
        """Returns when the broker has them all."""

    def receive(self, most: int) -> list[Item]:
        """Returns what has arrived after a short wait, which may be nothing."""

    def acknowledge(self) -> None:
        """Acknowledges the last batch."""

    def rewind(self) -> None:
        """Has the broker deliver again what is not acknowledged."""

    def is_drained(self) -> bool:
        """Whether all that was sent is acknowledged."""


def message(message_id: str | None, body: bytes, headers: dict[str, bytes], sent_at: int) -> Item:
    """A message of a queue has no partition, no offset and no key."""
    pairs = [(name, list(value)) for name, value in headers.items()]
    return Item(partition=0, offset=0, key=None, id=message_id, body=list(body), headers=pairs, sent_at=sent_at)


def private_folder(cleanup: ExitStack) -> Path:
    return Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="broker-")))


def start_server(cleanup: ExitStack, folder: Path, command: list[str], variables: dict[str, str], port: int) -> None:
    """Returns when the server takes connections. It is killed at the cleanup, because nothing of it is kept."""
    log = folder / "server.log"
    variables = {"PATH": os.environ["PATH"], "HOME": str(folder), "LANG": "C.UTF-8", **variables}
    with log.open("wb") as output:
        server = subprocess.Popen(
            command, cwd=folder, env=variables, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True
        )
    cleanup.callback(kill, server)
    until = time.monotonic() + PATIENCE_S
    while server.poll() is None and time.monotonic() < until:
        with suppress(OSError), socket.create_connection((HOST, port)):
            return
        time.sleep(0.1)
    sys.exit(f"{command[0]} did not start; the end of its log:\n{log.read_text(errors='replace')[-2000:]}")


def kill(server: subprocess.Popen[bytes]) -> None:
    with suppress(ProcessLookupError):
        os.killpg(server.pid, signal.SIGKILL)
    server.wait()
