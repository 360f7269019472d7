"""Runs the user's command, and makes sure that an interrupt leaves no process behind."""

import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress

import psutil

from . import Failure


@contextmanager
def cleanup() -> Iterator[ExitStack]:
    """Yields a stack that also unwinds after a signal. A second Ctrl-C can't interrupt the unwinding."""

    def leave(number: int, _frame: object) -> None:
        _on_signals(signal.SIG_IGN)
        sys.exit(128 + number)

    _on_signals(leave)
    with ExitStack() as stack:
        try:
            yield stack
        finally:
            _on_signals(signal.SIG_IGN)


def run(command: list[str], variables: dict[str, str]) -> int:
    """Returns the command's exit code. The command decides whether a signal ends it, because it may be an interactive shell."""
    try:
        child = subprocess.Popen(command, env=variables)
    except OSError as error:
        raise Failure(f"cannot run {command[0]}: {error.strerror}") from None

    def forward(number: int, _frame: object) -> None:
        if number != signal.SIGINT or not _is_in_foreground():
            signal_tree(child.pid, number)

    _on_signals(forward)
    code = child.wait()
    return code if code >= 0 else 128 - code


def signal_tree(pid: int, number: int) -> None:
    """Sends a signal to a process and all of its descendants."""
    with suppress(psutil.Error):
        root = psutil.Process(pid)
        descendants = root.children(recursive=True)
        # Parents come first, or a shell could run its next command and report success. Our own process has to be last.
        for process in [*descendants, root] if pid == os.getpid() else [root, *descendants]:
            with suppress(psutil.Error):
                process.send_signal(number)


def _is_in_foreground() -> bool:
    """If so, the terminal has already sent its Ctrl-C to the command."""
    with suppress(OSError), open("/dev/tty") as terminal:
        return os.tcgetpgrp(terminal.fileno()) == os.getpgrp()
    return False


def _on_signals(handler: Callable[[int, object], None] | signal.Handlers) -> None:
    for number in signal.SIGINT, signal.SIGQUIT, signal.SIGTERM:
        signal.signal(number, handler)
    if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # Respect nohup.
        signal.signal(signal.SIGHUP, handler)
