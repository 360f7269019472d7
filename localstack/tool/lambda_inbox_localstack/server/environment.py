"""An execution environment: a function's bootstrap as a process, and the Runtime API that it talks to."""

import collections
import contextlib
import os
import pathlib
import select
import signal
import subprocess
import threading

from . import stack
from .exchange import Exchange
from .runtime_api import RuntimeApi

# What a function gets between being told to end and being ended. Lambda's is as long, where there is an
# extension.
GRACE_SECONDS = 0.5
LOG_LINES_MAX = 10_000

# A folder that gets a file `<function>/<pid>` for every process that runs, so that one can be killed to see
# what becomes of its messages.
PROCESSES = os.environ.get("LAMBDA_PROCESS_FOLDER")


class Environment:
    def __init__(self, function: str, command: list[str], variables: dict[str, str]):
        """Raises OSError where the file cannot be run."""
        self.exchange = Exchange()
        self._function = function
        self._lines: collections.deque[str] = collections.deque(maxlen=LOG_LINES_MAX)
        self._new: collections.deque[str] = collections.deque(maxlen=LOG_LINES_MAX)
        self._unfinished = b""
        self._reading = threading.Lock()
        self._api = RuntimeApi(self.exchange)
        try:
            self._process = subprocess.Popen(
                command,
                cwd=variables["LAMBDA_TASK_ROOT"],
                env={**variables, "AWS_LAMBDA_RUNTIME_API": self._api.address},
                stdin=subprocess.DEVNULL,
                bufsize=0,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                # A terminal's Ctrl-C is for LocalStack, which then ends its functions.
                start_new_session=True,
            )
        except OSError:
            self._api.close()
            raise
        assert self._process.stdout is not None
        self._output = self._process.stdout
        os.set_blocking(self._output.fileno(), False)
        self._mark = _mark(function, self._process.pid)
        threading.Thread(target=self._watch, daemon=True).start()

    def is_alive(self) -> bool:
        return self._process.poll() is None

    def end(self, grace: float = GRACE_SECONDS):
        """Returns when the process, and all that it started, is gone."""
        for number, patience in ((signal.SIGTERM, grace), (signal.SIGKILL, None)):
            if patience == 0:
                continue
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self._process.pid, number)
            with contextlib.suppress(subprocess.TimeoutExpired):
                self._process.wait(patience)
                return

    def new_lines(self) -> list[str]:
        """What was written since the last call. The function writes its lines before it answers, so they are in the
        pipe by now, and none of them is missed."""
        self._read()
        with self._reading:
            new = list(self._new)
            self._new.clear()
            return new

    def all_lines(self) -> list[str]:
        with self._reading:
            return list(self._lines)

    def _watch(self):
        readable = select.poll()
        readable.register(self._output, select.POLLIN)
        while self._read():
            readable.poll()
        code = self._process.wait()
        how = f"exit status {code}" if code >= 0 else f"signal: {signal.Signals(-code).name}"
        self.exchange.end(how)
        if self._mark:
            self._mark.unlink(missing_ok=True)
        self._api.close()

    def _read(self) -> bool:
        """Reads what is in the pipe. False if there will be no more."""
        with self._reading:
            while True:
                chunk = self._output.read(65536)
                if chunk is None:
                    return True
                *lines, self._unfinished = (self._unfinished + chunk).split(b"\n")
                if not chunk and self._unfinished:
                    lines, self._unfinished = [self._unfinished], b""
                text = [line.decode("utf-8", "replace") for line in lines]
                self._lines.extend(text)
                self._new.extend(text)
                stack.log(self._function, text)
                if not chunk:
                    return False


def _mark(function: str, pid: int) -> pathlib.Path | None:
    if not PROCESSES:
        return None
    mark = pathlib.Path(PROCESSES) / function / str(pid)
    mark.parent.mkdir(parents=True, exist_ok=True)
    mark.touch()
    return mark
