"""Builds all pages as one book, with mdBook."""

import os
import re
import shutil
import subprocess
from pathlib import Path

from .pages import BLOCK, CONTENTS, README, files, parts

THEME = Path(__file__).parent / "theme"
# A block of code is matched too, so that we take nothing in it for a link.
BLOCK_OR_LINK = re.compile(rf"{BLOCK.pattern}|\[(?P<words>[^][]*)\]\((?P<path>[^)\s#:]+)(?:#[^)\s]*)?\)", re.MULTILINE)


def build() -> None:
    """Builds from a copy of the repository's files, so that links to code work too."""
    target = Path(os.environ.get("CARGO_TARGET_DIR", "target")).resolve()
    root = target / "book-source"
    shutil.rmtree(root, ignore_errors=True)
    shutil.copytree(THEME, root)
    for file in files("."):
        copy = root / "src" / file
        copy.parent.mkdir(parents=True, exist_ok=True)
        if file.suffix == ".md":
            copy.write_text(without_links_to_folders(file))
        else:
            shutil.copy(file, copy, follow_symlinks=False)
    (root / "src/SUMMARY.md").write_text(summary())
    subprocess.run(["scripts/tool", "mdbook", "build", root], check=True)
    print(f"open {target}/book/index.html")


def summary() -> str:
    """The table of contents. It must have every page, because mdBook leaves out the others."""
    listed = parts()
    others = sorted(set(files("*.md")).difference([README, CONTENTS], *listed.values()))
    lines = ["# Summary", f"[lambda-inbox]({README})", f"[The manual]({CONTENTS})"]
    for title, pages in (listed | {"Beside the code": others}).items():
        lines += [f"\n# {title}\n", *map(entry, pages)]
    return "\n".join(lines)


def entry(page: Path) -> str:
    """The page's heading is its title."""
    title = re.sub(r"^# |[][]", "", page.read_text().splitlines()[0])
    return f"- [{title}]({page})"


def without_links_to_folders(page: Path) -> str:
    """A book cannot show a folder, so it names the folder's place in the repository."""

    def replace(found: re.Match[str]) -> str:
        if not found["path"] or not (page.parent / found["path"]).is_dir():
            return found[0]
        folder = os.path.normpath(page.parent / found["path"])
        return found["words"] if folder in found["words"] else f"{found['words']} (`{folder}`)"

    return BLOCK_OR_LINK.sub(replace, page.read_text())
