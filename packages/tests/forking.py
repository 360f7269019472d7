"""Starts Python programs by forking a server that has already imported their database driver.

The tests start hundreds of short programs, and importing the driver takes most of each one's time. The server imports nothing of
lambda-inbox, so each program still loads the package itself. Run as a script, this file is that server."""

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

DRIVERS = "psycopg", "psycopg2", "asyncpg"

_requests = threading.Lock()


def start_python(client, arguments, **options):
    """Like subprocess.Popen for the interpreter with these arguments: a script, or -m and a module, and then the program's own."""
    if client in DRIVERS and sys.platform == "linux":
        return ForkedPython(client, arguments, **options)
    return subprocess.Popen([sys.executable, "-B", *arguments], **options)


class ForkedPython(subprocess.Popen):
    """The program is not our child, so a shell stands in for it. The program uses that shell's standard streams, and when it has ended,
    the shell gets a command that makes it end in the same way."""

    def __init__(self, driver, arguments, cwd=".", env=os.environ, stdin=subprocess.DEVNULL, **options):
        script, writer = os.pipe()
        super().__init__(["/bin/sh", f"/dev/fd/{script}"], pass_fds=[script], stdin=stdin, **options)
        self.args = [str(argument) for argument in arguments]
        request = {"shell": self.pid, "script": script, "arguments": self.args, "cwd": os.path.abspath(cwd), "env": dict(env)}
        with _requests:
            server = _server(driver)
            print(json.dumps(request, default=os.fspath), file=server.stdin, flush=True)
            self.program_pid = int(server.stdout.readline())
        os.close(script)
        os.close(writer)

    def send_signal(self, number):
        if self.poll() is None:
            with suppress(ProcessLookupError):
                os.kill(self.program_pid, number)


@functools.cache
def _server(driver):
    """It ends with its standard input. With -I, its module path lacks our PYTHONPATH and this folder."""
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
    streams = [os.open(f"{files}/{number}", os.O_WRONLY | os.O_APPEND if number else os.O_RDONLY) for number in range(3)]
    script = os.open(f"{files}/{request['script']}", os.O_WRONLY)
    if (pid := os.fork()) == 0:
        for number, stream in enumerate(streams):
            os.dup2(stream, number)
        for file in *streams, script:
            os.close(file)
        return request
    print(pid, flush=True)
    # Otherwise whoever reads the server's output would wait for this program too.
    os.closerange(0, 3)
    code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    os.write(script, f"exit {code}\n".encode() if code >= 0 else f"kill {code} $$\n".encode())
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
    # A few test files also run on a Python without drivers.
    with suppress(ImportError):
        importlib.import_module(sys.argv[1])
    # Otherwise the garbage collector would make each program copy all of the server's memory.
    gc.freeze()
    _run(_serve())
