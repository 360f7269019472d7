"""Starts Python programs by forking a server that has already imported their database driver and lambda-inbox.

The tests start hundreds of short programs, and those imports take most of each one's time. Run as a script, this file is that server."""

import functools
import gc
import importlib
import json
import os
import runpy
import signal
import subprocess
import sys
import threading
from contextlib import suppress
from pathlib import Path

DRIVERS = "psycopg", "psycopg2", "asyncpg"
STATUS_UNKNOWN = 125

_requests = threading.Lock()


def start_python(client, arguments, **options):
    """Like subprocess.Popen for the interpreter with these arguments: a script, or -m and a module, followed by the program's arguments."""
    if client in DRIVERS and sys.platform == "linux":
        return ForkedPython(client, arguments, **options)
    return subprocess.Popen([sys.executable, "-B", *arguments], **options)


class ForkedPython(subprocess.Popen):
    """Popen can only wait for its own child, so it starts a placeholder shell whose standard streams the program uses.

    When the program has ended, the shell reads a command from a pipe that makes it exit with the program's status."""

    def __init__(self, driver, arguments, cwd=".", env=os.environ, stdin=subprocess.DEVNULL, **options):
        status_pipe, writer = os.pipe()
        shell = ["/bin/sh", "-c", f". /dev/fd/{status_pipe}; exit {STATUS_UNKNOWN}"]
        super().__init__(shell, pass_fds=[status_pipe], stdin=stdin, **options)
        self.args = [str(argument) for argument in arguments]
        request = {"shell": self.pid, "status_pipe": status_pipe, "arguments": self.args, "cwd": os.path.abspath(cwd), "env": dict(env)}
        with _requests:
            server = _server(driver)
            print(json.dumps(request, default=os.fspath), file=server.stdin, flush=True)
            self.program_pid = int(server.stdout.readline())
        os.close(status_pipe)
        os.close(writer)

    def send_signal(self, number):
        if self.poll() is None:
            with suppress(ProcessLookupError):
                os.kill(self.program_pid, number)


@functools.cache
def _server(driver):
    """The server exits when its standard input closes. The option -I keeps our PYTHONPATH and this folder out of its module path."""
    return subprocess.Popen([sys.executable, "-BI", __file__, driver], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def _serve():
    """Returns only in a forked process, with the request that it must run."""
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    for line in sys.stdin:
        if os.fork() == 0:
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            return _fork_and_watch(json.loads(line))
    os._exit(0)


def _fork_and_watch(request):
    files = f"/proc/{request['shell']}/fd"
    try:
        streams = [os.open(f"{files}/{number}", os.O_WRONLY | os.O_APPEND if number else os.O_RDONLY) for number in range(3)]
        status_pipe = os.open(f"{files}/{request['status_pipe']}", os.O_WRONLY)
        pid = os.fork()
    except OSError as error:
        # The caller expects a process id, so its ValueError shows this message.
        print(error, flush=True)
        os._exit(1)
    if pid == 0:
        for number, stream in enumerate(streams):
            os.dup2(stream, number)
        for file in *streams, status_pipe:
            os.close(file)
        return request
    print(pid, flush=True)
    # Otherwise whoever reads the server's output would wait for this program too.
    os.closerange(0, 3)
    code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    os.write(status_pipe, f"exit {code}\n".encode() if code >= 0 else f"kill {code} $$\n".encode())
    os._exit(0)


def _run(request):
    os.chdir(request["cwd"])
    os.environ.clear()
    os.environ.update(request["env"])
    sys.path[:0] = filter(None, os.environ.get("PYTHONPATH", "").split(os.pathsep))
    arguments = request["arguments"]
    if arguments[0] == "-m":
        sys.argv = arguments[1:]
        sys.path.insert(0, os.getcwd())
        runpy.run_module(sys.argv[0], run_name="__main__", alter_sys=True)
    else:
        sys.argv = arguments
        sys.path.insert(0, os.path.dirname(os.path.abspath(sys.argv[0])))
        runpy.run_path(os.path.abspath(sys.argv[0]), run_name="__main__")


if __name__ == "__main__":
    sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "python"))
    # A program that needs the modules reports the error itself. A few test files also run on a Python without drivers.
    with suppress(Exception):
        for module in sys.argv[1], "lambda_inbox":
            importlib.import_module(module)
    del sys.path[0]
    # Otherwise the garbage collector would make each program copy all of the server's memory.
    gc.freeze()
    _run(_serve())
