"""Finds a piece of the manual by its marker, on whichever page it is. scripts/dev/manual/markers.py describes the markers."""

import functools
import re
import subprocess
import sys
import textwrap
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PIECE = re.compile(
    r"(?:<!-- test: (?P<name>[\w-]+) -->|^-- test: (?P<sql_name>[\w-]+))"
    r"(?:`(?P<span>[^`]+)`|\n(?: *<!--.*\n)*(?: *```.*\n(?P<block>(?:.*\n)*?) *```$|(?P<lines>(?:.+\n)+)))",
    re.MULTILINE,
)


@functools.cache
def pieces() -> dict[str, str]:
    search = ["git", "ls-files", "--cached", "--others", "--exclude-standard", "*.md", "scripts/*.sql"]
    files = (ROOT / name for name in subprocess.check_output(search, cwd=ROOT, text=True).splitlines())
    found = (piece for file in files if file.exists() for piece in PIECE.finditer(file.read_text("utf-8")))
    return {it["name"] or it["sql_name"]: textwrap.dedent(it["span"] or it["block"] or it["lines"]) for it in found}


def marked(name: str) -> str:
    """Pass the name as a literal, so that `scripts/lint docs` finds it."""
    return pieces()[name]


if __name__ == "__main__":
    print(marked(sys.argv[1]), end="")
