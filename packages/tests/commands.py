"""Runs a command line as for a user who has only one driver."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from support import MODULES, ROOT

NODE_DRIVERS = ["pg", "postgres"]
PYTHON_DRIVERS = ["psycopg", "psycopg2", "asyncpg"]
DRIVERS = NODE_DRIVERS + PYTHON_DRIVERS
INBOXCTL = Path(MODULES).parents[2] / "debug/inboxctl"


def command(way, *arguments, cwd=None, **variables):
    """`way` is a driver, a language without any driver, or inboxctl."""
    with tempfile.TemporaryDirectory() as libraries:
        if way == "inboxctl":
            program = [INBOXCTL]
        elif way in ["node", *NODE_DRIVERS]:
            program = ["node", ROOT / "packages/node/cli/main.js"]
            for name in way, "lambda-inbox":
                Path(libraries, name).symlink_to(Path(MODULES, name))
        else:
            program = [sys.executable, "-B", "-m", "lambda_inbox"]
            for other in set(PYTHON_DRIVERS) - {way}:
                Path(libraries, f"{other}.py").write_text("raise ImportError")
        variables |= {"PATH": os.environ["PATH"], "NODE_PATH": libraries, "PYTHONPATH": f"{libraries}:{ROOT}/packages/python"}
        variables["POSTGRES_BIN"] = os.environ.get("POSTGRES_BIN", "")
        return subprocess.run(
            [*program, *arguments], cwd=cwd or libraries, env=variables, capture_output=True, text=True, timeout=120, check=False
        )
