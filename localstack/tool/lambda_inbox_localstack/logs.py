"""Shows the functions' output, which the server collects in one file."""

import re
import time
from pathlib import Path
from typing import NoReturn

from . import say

LINES_MAX = 40
METRICS = '"CloudWatchMetrics"'
ROUTINE = re.compile(r'"level": ?"(INFO|DEBUG|TRACE)"|\| \[?(INFO|DEBUG)\b', re.IGNORECASE)
# IDs, times and counters, in which the retries of one error differ.
NUMBERS = re.compile(r"[0-9a-f-]{16,}|\d+")


def print_errors(log: Path) -> None:
    """Prints everything except routine lines, because a stack trace or a panic has no log level."""
    distinct: dict[str, str] = {}
    for line in log.read_text("utf-8", errors="replace").splitlines():
        if METRICS not in line and not ROUTINE.search(line):
            distinct.setdefault(NUMBERS.sub("", line.partition(" | ")[2]), line)
    if distinct:
        say("\n  ".join(["\nThe functions' errors and warnings, without repetitions:", *list(distinct.values())[-LINES_MAX:]]))


def follow(log: Path) -> NoReturn:
    with log.open(encoding="utf-8", errors="replace") as lines:
        while True:
            if not (line := lines.readline()):
                time.sleep(0.1)
            elif METRICS not in line:
                print(line, end="", flush=True)
