"""Finds the line of the user's code that a warning is about."""

from __future__ import annotations

import inspect
import os
import sys
import traceback
from typing import Any

# In a function's bundle, libraries are in the same folder as the user's code.
LIBRARIES = (
    *("lambda_inbox", "sqlalchemy", "sqlmodel", "flask", "flask_sqlalchemy", "django", "pandas", "asyncpg"),
    *("psycopg", "psycopg2", "psycopg_pool", "opentelemetry", "ddtrace", "sentry_sdk", "aws_xray_sdk", "wrapt"),
)


def place_of_caller() -> str | None:
    frames = list(traceback.walk_stack(inspect.currentframe()))
    # With asyncio, SQLAlchemy works on a stack of its own.
    if "greenlet" in sys.modules and (parent := sys.modules["greenlet"].getcurrent().parent):
        frames += traceback.walk_stack(parent.gr_frame)
    for frame, line in frames:
        file, package = frame.f_code.co_filename, str(frame.f_globals.get("__name__")).partition(".")[0]
        is_standard = file.startswith(("<", os.path.dirname(inspect.__file__))) and "site-packages" not in file
        if package not in LIBRARIES and not is_standard:
            return f"{file}:{line}"
    return None


def place_of(function: Any) -> str | None:
    code = getattr(inspect.unwrap(function), "__code__", None)
    return f"{code.co_filename}:{code.co_firstlineno}" if code else None
