"""Lets a command run to its end if the reader of its output has gone, as with `| head`.

So the command never leaves a change half done, and its exit code still reports a failure. Catching BrokenPipeError around the command
would do neither, because the error would also fail the message of a handler that prints. The default action of SIGPIPE would also apply
to sockets.
"""

from __future__ import annotations

import io
import sys
from typing import Any

# The exit code of a command that has succeeded, but whose standard output was closed early. Shells report the same code for SIGPIPE.
EXIT_CLOSED_PIPE = 141


class Output(io.FileIO):
    """A file that discards its data once its reader has gone."""

    has_lost_data = False

    def write(self, data: Any) -> int:
        try:
            return super().write(data)
        except BrokenPipeError:
            self.has_lost_data = True
            return len(data)


def tolerate_closed_pipe(name: str) -> Output | None:
    """Replaces `sys.stdout` or `sys.stderr`, unless the caller has redirected it, or it is a terminal, which needs Python's own stream
    on Windows."""
    stream = getattr(sys, name)
    if stream is None or stream is not getattr(sys, f"__{name}__") or stream.isatty():
        return None
    output = Output(stream.fileno(), "w", closefd=False)
    setattr(sys, name, io.TextIOWrapper(io.BufferedWriter(output), stream.encoding, stream.errors, line_buffering=True))
    return output
