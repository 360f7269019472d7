"""Checks the pages and headings that any file names by their path: in errors, help texts, alarms, templates and comments.

A file writes `docs/PATH.md`, `docs/PATH.md#anchor`, or `"Heading" in docs/PATH.md`. references.py checks the links of Markdown.
"""

import re
from collections.abc import Iterator
from fnmatch import fnmatch
from pathlib import Path

from .pages import texts
from .references import anchor_of, headings

EXEMPT = (
    # What earlier releases wrote.
    "*/tests/formats/*.sql",
    "*/tests/formats/*.json",
    "tests/template/released-*.yaml",
    # The check's own examples.
    "scripts/dev/manual/mentions.py",
)
# The end of a line in the middle of a comment, a string or a YAML text, also inside a JSON bundle.
LINE_BREAK = re.compile(r"""["'`](?: \+)?\n *f?["'`]|(?:\\n\\\n|\\?\n|\\n) *(?:(?://[/!]?|#|--|\*) )?""")
PATH = re.compile(r"(?:(?<![\w-])docs|(?<![\w/-])(?:deploy|examples|localstack|packages|tests))/[\w/-]+\.md(?:#([\w-]+))?")
QUOTED = r'\\*"([^"\\]+)\\*"'
HEADINGS_BEFORE = re.compile(rf"{QUOTED}(?: +and +{QUOTED})? +(?:in|of) +(?:lambda-inbox'+s +)?(?:\S*/|`)?$")
ONLY_A_TITLE = re.compile(r"""[Tt]he +(?:guide|runbook|manual) +\\*"[A-Z]|" +(?:page +)?(?:in|of) +the +(?:guide|manual)\b(?!')""")


def wrong_mentions() -> Iterator[str]:
    for file, text in texts().items():
        if any(word in text for word in (".md", "guide", "manual", "runbook")) and not any(fnmatch(str(file), it) for it in EXEMPT):
            # Each character keeps its position, so that we can name the line.
            joined = LINE_BREAK.sub(lambda found: " " * len(found[0]), text)
            for position, fault in faults_in(joined):
                line = text.count("\n", 0, position) + 1
                advice = " (if this file is generated, fix its source and run `make generate`)" * (file.suffix == ".json")
                yield f"{file}:{line}: {fault}{advice}"


def faults_in(text: str) -> Iterator[tuple[int, str]]:
    for found in ONLY_A_TITLE.finditer(text):
        yield found.start(), "name the page by its path, as in docs/PATH.md#anchor, and not by its title"
    for found in PATH.finditer(text):
        before = text[max(0, found.start() - 300) : found.start()]
        if re.search(r"https?://[\w./-]*$", before) and not before.endswith("/blob/HEAD/"):
            continue
        page = Path(found[0].partition("#")[0])
        if not page.is_file():
            yield found.start(), f"{page}: there is no such page"
            continue
        quoted = HEADINGS_BEFORE.search(before)
        titles = [" ".join(title.split()) for title in quoted.groups() if title] if quoted else []
        for anchor in filter(None, [found[1], *map(anchor_of, titles)]):
            if anchor not in headings(page):
                yield found.start(), f"{page}#{anchor}: the page has no such heading"
