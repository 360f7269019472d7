"""Checks that the manual and the tests agree on the markers.

A test calls `marked("erase-search")` from tests/manual, and gets the text that has this marker, on any page:

<!-- test: erase-search -->           On its own line, it marks the block, table or paragraph below it.
... <!-- test: erase-search -->`...`  In a sentence or a cell, it marks the code right after it.
-- test: erase-search                 In scripts/*.sql, it marks the lines up to the next empty one.
"""

import re
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

from .pages import files, texts

# The pages for contributors show a marker with NAME in capitals, which is not matched.
MARKER = re.compile(r"(?:<!-- |^-- )test: ([a-z0-9-]+)(?: -->|$)(`|\n *\S)?", re.MULTILINE)
USE = re.compile(r"""\bmarked(?:\(\s*["']|\.py )([a-z0-9-]+)""")
# These check a block too, although they are not in a folder of tests.
OTHER_USERS = ("scripts/lint", "crates/lambda-inbox/src/lib.rs")


def uses() -> dict[str, set[Path]]:
    """The tests that name each marker."""
    tests = defaultdict(set)
    for file, text in texts().items():
        if file.suffix != ".md" and ("tests" in file.parts or str(file) in OTHER_USERS):
            for name in USE.findall(text):
                tests[name].add(file)
    return tests


def wrong_markers() -> Iterator[str]:
    tests = uses()
    places: dict[str, str] = {}
    for file in files("*.md") + files("scripts/*.sql"):
        text = file.read_text()
        for marker in MARKER.finditer(text):
            name, line = marker[1], text.count("\n", 0, marker.start()) + 1
            place = f"{file}:{line}"
            if name in places:
                yield f"{place}: the marker {name} is also at {places[name]}; keep one"
            elif name not in tests:
                yield f"{place}: no test names the marker {name}; call marked() with it in a test, or remove it"
            elif not marker[2]:
                yield f"{place}: the marker {name} marks nothing; put it directly before its text"
            places.setdefault(name, place)
    for name in sorted(tests.keys() - places.keys()):
        yield f"{min(tests[name])}: no page has the marker {name}; put <!-- test: {name} --> before the text that this test runs"
