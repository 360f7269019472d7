"""Starts Python programs by forking a server that has already imported their libraries and lambda-inbox.

The tests start hundreds of short programs, and those imports take most of each one's time. Run as a script, this file is that server.
A run has one server for each list of libraries, which all of its test files share."""

import atexit
import fcntl
import gc
import hashlib
import importlib
import json
import os
import runpy
import select
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
from contextlib import suppress
from pathlib import Path

# The package behaves differently if certain libraries are loaded, so these lists must only have what the program imports anyway.
IMPORTS_OF_CLIENTS = {
    "psycopg": ["psycopg"],
    "psycopg2": ["psycopg2"],
    "asyncpg": ["asyncpg"],
    "sqlalchemy": ["sqlalchemy"],
    "sqlalchemy on psycopg2": ["psycopg2", "sqlalchemy.orm", "sqlalchemy.ext.asyncio", "sqlalchemy.dialects.postgresql"],
}
IMPORTS_OF_PROGRAMS = {
    "inbox.py": ["psycopg"],
    "call.py": ["psycopg"],
    "timed.py": ["asyncpg"],
    "mailer.py": ["asyncio", "redis"],
    "publisher.py": ["boto3", "pydantic"],
    "dynamodb.py": ["asyncio", "unittest.mock", "boto3"],
}
STATUS_UNKNOWN = 125
# The variable that tells the test files where the servers' sockets are.
SERVERS = "FORK_SERVERS_FOLDER"

# A server must not inherit the variables of whichever test happens to start it.
_variables = dict(os.environ)
_creation = threading.Lock()
_started_servers = []


def start_python(client, arguments, **options):
    """Like subprocess.Popen for the interpreter with these arguments: a script, or -m and a module, followed by the program's arguments."""
    modules = sorted({*IMPORTS_OF_CLIENTS.get(client, []), *IMPORTS_OF_PROGRAMS.get(Path(arguments[0]).name, [])})
    if modules and sys.platform == "linux":
        return ForkedPython(modules, arguments, **options)
    return subprocess.Popen([sys.executable, "-B", *arguments], **options)


class ForkedPython(subprocess.Popen):
    """Popen can only wait for its own child, so it starts a placeholder shell whose standard streams the program uses.

    When the program has ended, the shell reads a command from a pipe that makes it exit with the program's status."""

    def __init__(self, modules, arguments, cwd=".", env=os.environ, stdin=subprocess.DEVNULL, **options):
        status_pipe, writer = os.pipe()
        shell = ["/bin/sh", "-c", f". /dev/fd/{status_pipe}; exit {STATUS_UNKNOWN}"]
        super().__init__(shell, pass_fds=[status_pipe], stdin=stdin, **options)
        self.args = [str(argument) for argument in arguments]
        with _connect(modules) as server, server.makefile("rw") as lines:
            request = {"shell": self.pid, "status_pipe": status_pipe, "arguments": self.args, "cwd": os.path.abspath(cwd), "env": dict(env)}
            print(json.dumps(request, default=os.fspath), file=lines, flush=True)
            self.program_pid = int(lines.readline())
        os.close(status_pipe)
        os.close(writer)

    def send_signal(self, number):
        if self.poll() is None:
            with suppress(ProcessLookupError):
                os.kill(self.program_pid, number)


def _servers_folder():
    """The process that creates the folder keeps a named pipe in it open. The servers exit when that pipe closes."""
    with _creation:
        if SERVERS not in os.environ:
            folder = tempfile.mkdtemp()
            atexit.register(shutil.rmtree, folder)
            os.mkfifo(f"{folder}/owner")
            os.open(f"{folder}/owner", os.O_RDWR)
            os.environ[SERVERS] = folder
        return os.environ[SERVERS]


def _connect(modules):
    """Connects to the server that has imported these modules, and starts it if no test has done so yet."""
    folder = os.open(_servers_folder(), os.O_RDONLY)
    try:
        fcntl.flock(folder, fcntl.LOCK_EX)
        # The folder's own path may be too long for a socket.
        short_path = f"/proc/self/fd/{folder}"
        address = f"{short_path}/{hashlib.sha256(' '.join(modules).encode()).hexdigest()[:16]}"
        if not os.path.exists(address):
            _start_server(modules, address, f"{short_path}/owner")
        connection = socket.socket(socket.AF_UNIX)
        connection.connect(address)
        return connection
    finally:
        os.close(folder)


def _start_server(modules, address, owner_pipe):
    """The option -I keeps our PYTHONPATH and this folder out of the server's module path."""
    with socket.socket(socket.AF_UNIX) as listener, open(owner_pipe, opener=_open_without_waiting) as owner:
        listener.bind(address)
        listener.listen()
        command = [sys.executable, "-BI", __file__, str(listener.fileno()), *modules]
        # The server may outlive this process, so it must not keep this process's output open.
        streams = {"stdin": owner, "stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        _started_servers.append(subprocess.Popen(command, pass_fds=[listener.fileno()], env=_variables, **streams))


def _open_without_waiting(path, flags):
    """Opening a named pipe for reading would otherwise wait for a writer, who never comes if the owner has exited."""
    return os.open(path, flags | os.O_NONBLOCK)


def _is_owner_running():
    """Reads from the pipe, because select() does not report its end if the owner exited before the pipe was opened."""
    try:
        return bool(os.read(sys.stdin.fileno(), 1))
    except BlockingIOError:
        return True


def _serve(listener):
    """Returns only in a forked process, with the request that it must run."""
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    while _is_owner_running() and sys.stdin not in select.select([sys.stdin, listener], [], [])[0]:
        with listener.accept()[0] as connection:
            if os.fork() == 0:
                signal.signal(signal.SIGCHLD, signal.SIG_DFL)
                listener.close()
                with connection.makefile() as lines:
                    request = json.loads(lines.readline())
                return _fork_and_watch(request, connection)
    os._exit(0)


def _fork_and_watch(request, caller):
    files = f"/proc/{request['shell']}/fd"
    try:
        streams = [os.open(f"{files}/{number}", os.O_WRONLY | os.O_APPEND if number else os.O_RDONLY) for number in range(3)]
        status_pipe = os.open(f"{files}/{request['status_pipe']}", os.O_WRONLY)
        pid = os.fork()
    except OSError as error:
        # The caller expects a process id, so its ValueError shows this message.
        caller.sendall(f"{error}\n".encode())
        os._exit(1)
    if pid == 0:
        for number, stream in enumerate(streams):
            os.dup2(stream, number)
        for file in *streams, status_pipe:
            os.close(file)
        return request
    caller.sendall(f"{pid}\n".encode())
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
        for module in *sys.argv[2:], "lambda_inbox":
            importlib.import_module(module)
    del sys.path[0]
    # Otherwise the garbage collector would make each program copy all of the server's memory.
    gc.freeze()
    _run(_serve(socket.socket(fileno=int(sys.argv[1]))))
