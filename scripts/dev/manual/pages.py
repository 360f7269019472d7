"""Which pages there are, and what is on them."""

import functools
import os
import re
import subprocess
from pathlib import Path

README = Path("README.md")
CONTENTS = Path("docs/README.md")
LINK = re.compile(r"\]\(([^)\s]+)\)")
BLOCK = re.compile(r"^ *```(?P<language>\w*).*\n(?P<code>(?:.*\n)*?) *```$", re.MULTILINE)


def files(pattern: str) -> list[Path]:
    """The files that git has, or would add."""
    names = subprocess.check_output(["git", "ls-files", "--cached", "--others", "--exclude-standard", pattern], text=True)
    return [path for path in map(Path, sorted(names.splitlines())) if path.exists()]


def prose(page: Path) -> str:
    return BLOCK.sub("", page.read_text())


def parts() -> dict[str, list[Path]]:
    """The manual's pages, by the title of their part."""
    sections = (section.partition("\n") for section in CONTENTS.read_text().split("\n## ")[1:])
    return {title: [Path(os.path.normpath(CONTENTS.parent / link)) for link in LINK.findall(text)] for title, _, text in sections}


@functools.cache
def user_pages() -> set[Path]:
    """The manual's pages, except those for contributors."""
    return {page for title, pages in parts().items() if title != "Contributing" for page in pages}


@functools.cache
def texts() -> dict[Path, str]:
    """The content of every file that is not binary."""
    contents = {file: file.read_bytes() for file in files(".") if file.is_file()}
    return {file: content.decode(errors="replace") for file, content in contents.items() if b"\0" not in content}
