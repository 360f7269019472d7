"""Runs LocalStack until standard input closes."""

import asyncio
import gc
import os
import shutil
import signal
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from localstack.aws import spec
from localstack.runtime.main import main
from localstack.utils.patch import patch

from ..processes import signal_tree


@patch(spec.build_service_index_cache)
def build_index_once(original: Callable, path: str) -> object:
    """Indexing all AWS APIs takes half of a deployment's time, so we keep the index with the installation, if that is writable."""
    kept = Path(sys.prefix, Path(path).name)
    if kept.exists():
        return spec.load_service_index_cache(kept)
    index = original(path)
    with suppress(OSError):
        os.replace(shutil.copy(path, f"{kept}.{os.getpid()}"), kept)
    return index


def exit_with_parent() -> None:
    os.read(0, 1)
    signal_tree(os.getpid(), signal.SIGKILL)


threading.Thread(target=exit_with_parent, daemon=True).start()
# LocalStack loads millions of long-lived objects, which the default threshold would scan over and over.
gc.set_threshold(100_000)
# Python 3.14 no longer creates the event loop that LocalStack expects.
asyncio.set_event_loop(asyncio.new_event_loop())
if "INBOX_STACK" in os.environ:
    from . import patches, references, resources  # noqa: F401 - importing applies them
main()
