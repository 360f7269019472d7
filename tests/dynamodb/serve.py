"""Starts MiniStack behind the proxy, prints the proxy's URL, and ends when its standard input closes. See README.md."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from pathlib import Path

from proxy import Proxy

ROOT = Path(__file__).resolve().parents[2]
START_MAX_S = 120
SHARED_PORT = "SHARED_MINISTACK_PORT"


@contextmanager
def ministack(**variables: str) -> Iterator[int]:
    """Starts a private MiniStack with these additional environment variables, and yields its port."""
    tool = [str(ROOT / "scripts/tool"), "ministack"]
    target = os.environ.get("CARGO_TARGET_DIR", "target")
    if not (ROOT / target / "tools/emulator/bin/ministack").exists():
        subprocess.run([*tool, "--help"], stdout=subprocess.DEVNULL, check=True)
    port = free_port()
    with tempfile.TemporaryDirectory() as home:
        log = Path(home, "log")
        env = {"PATH": os.environ["PATH"], "HOME": home, "TMPDIR": home, "CARGO_TARGET_DIR": str(ROOT / target), **variables}
        env |= {"BIND_HOST": "127.0.0.1", "GATEWAY_PORT": str(port), "AWS_EC2_METADATA_DISABLED": "true", "LOG_LEVEL": "WARNING"}
        with log.open("w") as output, subprocess.Popen(tool, env=env, stdin=subprocess.DEVNULL, stdout=output, stderr=output) as process:
            try:
                until = time.monotonic() + START_MAX_S
                while not listens(port):
                    if process.poll() is not None or time.monotonic() > until:
                        sys.exit(f"MiniStack did not start:\n{log.read_text()}")
                    time.sleep(0.05)
                yield port
            finally:
                process.kill()


def shared_or_own_ministack() -> AbstractContextManager[int]:
    shared_port = os.environ.get(SHARED_PORT)
    return nullcontext(int(shared_port)) if shared_port else ministack()


def free_port() -> int:
    """Leaves the port in the state TIME_WAIT, so that the system gives it to no other test while MiniStack starts."""
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()):
        listener.accept()[0].close()
        return listener.getsockname()[1]


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def main() -> None:
    for stop in signal.SIGINT, signal.SIGTERM:
        signal.signal(stop, lambda number, _frame: sys.exit(128 + number))
    with shared_or_own_ministack() as port:
        if command := sys.argv[1:]:
            sys.exit(subprocess.run(command, env=os.environ | {SHARED_PORT: str(port)}, check=False).returncode)
        proxy = Proxy(port)
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        print(f"http://127.0.0.1:{proxy.server_port}", flush=True)
        sys.stdin.read()


if __name__ == "__main__":
    main()
