"""Runs a command line as for a user who has only one driver."""

import os
import subprocess
import tempfile
from functools import partial
from pathlib import Path

from forking import start_python

from support import MODULES, ROOT

NODE_DRIVERS = ["pg", "postgres"]
PYTHON_DRIVERS = ["psycopg", "psycopg2", "asyncpg"]
DRIVERS = ["pg", "psycopg", "postgres", "psycopg2", "asyncpg"]
INBOXCTL = Path(MODULES).parents[2] / "debug/inboxctl"
# With these variables, a program finds both packages and all clients.
PATHS = {"NODE_PATH": MODULES, "PYTHONPATH": str(ROOT / "packages/python"), "PYTHONDONTWRITEBYTECODE": "1"}


def command(way, *arguments, cwd=None, **variables):
    """`way` is a driver, a language without any driver, or inboxctl."""
    if way == "inboxctl":
        start = [INBOXCTL]
    elif way in ["node", *NODE_DRIVERS]:
        start = ["node", ROOT / "packages/node/cli/main.js"]
    else:
        return run_with_one_driver(way, partial(start_python, way, ["-m", "lambda_inbox", *arguments]), cwd, variables)
    return program(way, [*start, *arguments], cwd, **variables)


def program(way, arguments, cwd=None, **variables):
    return run_with_one_driver(way, partial(subprocess.Popen, arguments), cwd, variables)


def run_with_one_driver(way, popen, cwd, variables):
    with tempfile.TemporaryDirectory() as libraries:
        if way in ["node", *NODE_DRIVERS]:
            for name in way, "lambda-inbox":
                Path(libraries, name).symlink_to(Path(MODULES, name))
        else:
            for other in set(PYTHON_DRIVERS) - {way}:
                Path(libraries, f"{other}.py").write_text("raise ImportError")
        variables |= {"PATH": os.environ["PATH"], "NODE_PATH": libraries, "PYTHONPATH": f"{libraries}:{ROOT}/packages/python"}
        variables["POSTGRES_BIN"] = os.environ.get("POSTGRES_BIN", "")
        with popen(cwd=cwd or libraries, env=variables, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
            try:
                stdout, stderr = process.communicate(timeout=120)
            finally:
                process.kill()
        return subprocess.CompletedProcess(process.args, process.returncode, stdout, stderr)
