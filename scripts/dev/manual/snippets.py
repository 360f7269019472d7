"""Checks that the code on a page comes from a file, or that a test runs it. The line before a block says which:

<!-- from: PATH -->     The block's lines are in that file, in this order. Indentation and empty lines do not count.
                        The README must show the whole file, because its quickstarts run that file.
<!-- test: NAME -->     A test runs the block itself. See markers.py.

A tutorial, which a test follows from top to bottom, has <!-- followed by: PATH --> once instead. That test must name the page.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

from .pages import BLOCK, README, user_pages

LANGUAGES = {"ts", "typescript", "js", "javascript", "py", "python", "rs", "rust"}
MARK = re.compile(r" *<!-- (from|test): (\S+) -->")
FOLLOWED = re.compile(r"^<!-- followed by: (\S+) -->$", re.MULTILINE)


def wrong_snippets(page: Path) -> Iterator[str]:
    text = page.read_text()
    followers = [Path(name) for name in FOLLOWED.findall(text)]
    for test in followers:
        if not test.is_file() or page.name not in test.read_text():
            yield f"{page}: {test} does not name this page"
    needs_marks = not followers and (page == README or page in user_pages())
    for block in BLOCK.finditer(text):
        before = ["", *text[: block.start()].splitlines()]
        place = f"{page}:{len(before)}"
        if mark := MARK.fullmatch(before[-1]):
            if mark[1] == "from" and (fault := fault_of(block["code"], page, Path(mark[2]))):
                yield f"{place}: {fault}"
        elif needs_marks and block["language"] in LANGUAGES:
            yield f"{place}: write <!-- from: PATH --> or <!-- test: NAME --> in the line before this block"


def fault_of(code: str, page: Path, file: Path) -> str | None:
    if not file.is_file():
        return f"there is no file {file}"
    if page == README and code != file.read_text():
        return f"this block must be an exact copy of {file}"
    # `in` consumes the iterator up to the line that it finds.
    remaining = map(str.strip, file.read_text().splitlines())
    for line in filter(None, map(str.strip, code.splitlines())):
        if line not in remaining:
            return f"{file} lacks this line, or has it in another order: {line}"
    return None
