"""Runs LocalStack until standard input closes."""

import asyncio
import os
import signal
import threading

from localstack.runtime.main import main

from ..processes import signal_tree


def exit_with_parent() -> None:
    os.read(0, 1)
    signal_tree(os.getpid(), signal.SIGKILL)


threading.Thread(target=exit_with_parent, daemon=True).start()
# Python 3.14 no longer creates the event loop that LocalStack expects.
asyncio.set_event_loop(asyncio.new_event_loop())
if "INBOX_STACK" in os.environ:
    from . import patches  # noqa: F401 - importing applies them
main()
