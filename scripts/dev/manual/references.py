"""Checks that the files, headings and tests that a page names exist."""

import functools
import re
from collections.abc import Iterator
from pathlib import Path

from .pages import CONTENTS, LINK, files, parts, prose, user_pages

# These READMEs are also shown on npm, PyPI or crates.io.
REGISTRY_READMES = ("packages/node/README.md", "packages/python/README.md", "crates/*/README.md", "crates/inboxctl/npm/README.md")


def wrong_links(page: Path) -> Iterator[str]:
    for link in LINK.findall(prose(page)):
        if "://" in link or link.startswith("mailto:"):
            continue
        path, _, anchor = link.partition("#")
        target = page.parent / path if path else page
        if path and any(map(page.match, REGISTRY_READMES)):
            yield f"{page}: {link}: a relative link is broken on the registry's page; give the path in code format instead"
        elif not target.exists():
            yield f"{page}: {link}: there is no such file"
        elif anchor and target.suffix == ".md" and anchor not in headings(target):
            yield f"{page}: {link}: the page has no such heading"
        elif page in user_pages() and "tests" in Path(path).parts:
            yield f"{page}: {link}: this is in a test folder; put the fact in the manual, or name a tested example without a link"


def unlisted_pages() -> Iterator[str]:
    for page in sorted(set(files("docs/*.md")).difference([CONTENTS], *parts().values())):
        yield f"{CONTENTS}: its list lacks {page}"


def unlisted_examples() -> Iterator[str]:
    index = Path("examples/README.md")
    for example in sorted({file.parts[1] for file in files("examples/*/*")}.difference(LINK.findall(prose(index)))):
        yield f"{index}: it has no link to the example {example}"


def missing_tests() -> Iterator[str]:
    """A promise whose test was renamed holds nothing."""
    functions = {name for file in files("*.rs") for name in re.findall(r"fn (\w+)", file.read_text())}
    tests = re.findall(r"`(?:\w+::)*(\w+)`", Path("docs/ARCHITECTURE.md").read_text().partition(" promises\n")[2])
    if not tests:
        yield "ARCHITECTURE.md names no test below a heading that ends in 'promises'"
    for test in tests:
        if test not in functions:
            yield f"ARCHITECTURE.md names a test that does not exist: {test}"


@functools.cache
def headings(page: Path) -> set[str]:
    """The anchors of a page, as GitHub and mdBook make them."""
    titles = re.findall(r"^#+ (.*)$", prose(page), re.MULTILINE)
    return set(map(anchor_of, titles))


def anchor_of(title: str) -> str:
    return re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-")
