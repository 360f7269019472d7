"""Extracts the tutorial's steps for one language. tests/deploy/test_roads.py follows them."""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# A block, and the label before it that makes it one language's tab.
BLOCK = re.compile(r"^(?:\*\*(?P<tab>Rust|TypeScript|Python)\*\*\n\n)?```(?P<syntax>\w+)\n(?P<text>(?:.*\n)*?)```$", re.MULTILINE)
FILE_MODES = {"Save this as": "x", "Replace the whole of": "w", "Add this to the end of": "a"}
# The comment in a block's first line that says where the block goes.
DESTINATION = re.compile(rf"(?://|#|--) (?P<order>{'|'.join(FILE_MODES)}) (?P<file>\S+)\.\n")


@dataclass
class Commands:
    text: str
    output: str = ""


@dataclass
class Edit:
    """`mode` is that of `open`. `text` includes the comment, which a reader copies too."""

    text: str
    file: str
    mode: str


def steps_of(page: str, language: str, heading: str) -> list[Commands | Edit]:
    """The steps of the sections whose heading starts with this pattern. A text block is the output of the commands before it."""
    sections = (ROOT / "docs/guide" / page).read_text().split("\n## ")
    blocks = (block for section in sections if re.match(heading, section) for block in BLOCK.finditer(section))
    steps = []
    for block in blocks:
        if block["tab"] and block["tab"].lower() != language:
            continue
        text = block["text"]
        if block["syntax"] == "bash":
            steps.append(Commands(text))
        elif block["syntax"] == "text":
            assert isinstance(steps[-1], Commands), f"no command comes before this output:\n{text}"
            steps[-1].output = text.strip()
        else:
            destination = DESTINATION.match(text)
            assert destination, f"the first line does not say where this block goes:\n{text}"
            steps.append(Edit(text, destination["file"], FILE_MODES[destination["order"]]))
    return steps
