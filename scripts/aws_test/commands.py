"""Runs the AWS CLI and other programs, and waits for their effects."""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import shlex
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
TARGET = pathlib.Path(os.environ.get("CARGO_TARGET_DIR") or ROOT / "target").resolve()
INBOXCTL = os.environ.get("INBOXCTL") or str(TARGET / "debug/inboxctl")
EMULATOR_URL = os.environ.get("AWS_ENDPOINT_URL")
# Starts each command that the user will copy, because AWS_PROFILE may have been set only for this run.
INLINE_PROFILE = f"AWS_PROFILE={shlex.quote(os.environ['AWS_PROFILE'])} " if os.environ.get("AWS_PROFILE") else ""
RESUME_COMMAND = f"{INLINE_PROFILE}make test-aws CLEANUP="


class Failed(Exception):
    """A command or a check has failed."""


def say(text: str) -> None:
    # The cleanup must continue if the terminal has been closed.
    with contextlib.suppress(OSError):
        os.write(1, f"{text}\n".encode())


def run(*command: str | pathlib.Path, timeout: float | None = None, accepts_report: bool = False) -> str:
    """Returns the command's standard output. With `accepts_report`, the exit code is ignored if there is any output."""
    try:
        result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, errors="replace", timeout=timeout, check=False)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Failed(error) from error
    if result.returncode != 0 and not (accepts_report and result.stdout):
        raise Failed(result.stderr.strip() or result.stdout.strip() or f"{command[0]} exited with {result.returncode}")
    return result.stdout


def run_aws(*arguments: str, timeout: float | None = None) -> str:
    """Returns the output unparsed, because `s3` and `package` print no JSON. For SQS, CLI version 1 ignores AWS_ENDPOINT_URL."""
    return run("aws", *arguments, "--output", "json", *(["--endpoint-url", EMULATOR_URL] if EMULATOR_URL else []), timeout=timeout)


def aws(*arguments: str) -> Any:
    return json.loads(run_aws(*arguments) or "{}")


def current_account() -> str:
    return aws("sts", "get-caller-identity")["Account"]


def attempts(minutes: float) -> Iterator[None]:
    """Yields until the time is up, with a growing delay."""
    deadline = time.monotonic() + minutes * 60
    delay = 1
    yield
    while time.monotonic() < deadline:
        time.sleep(delay)
        delay = min(delay * 2, 10)
        yield


def wait_for(event: str, poll: Callable[[], object], minutes: float = 10) -> Any:
    """Returns the first result that is not empty or false. A failed poll is retried."""
    last_error = ""
    for _ in attempts(minutes):
        try:
            if result := poll():
                return result
        except Failed as error:
            last_error = f"; the last error was: {error}"
    raise Failed(f"waited {minutes} minutes for {event}{last_error}")
