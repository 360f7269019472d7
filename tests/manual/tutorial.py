"""Extracts the tutorial's steps for one language. tests/deploy/test_roads.py follows them."""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# A block, and the label before it that makes it one language's tab.
BLOCK = re.compile(r"^(?:\*\*(?P<tab>Rust|TypeScript|Python)\*\*\n\n)?```(?P<syntax>\w+)\n(?P<text>(?:.*\n)*?)```$", re.MULTILINE)


@dataclass
class Commands:
    text: str
    output: str = ""


def steps_of(page: str, language: str, heading: str) -> list[Commands]:
    """The steps of the sections whose heading starts with this pattern. A text block is the output of the commands before it."""
    sections = (ROOT / "docs/guide" / page).read_text().split("\n## ")
    blocks = (block for section in sections if re.match(heading, section) for block in BLOCK.finditer(section))
    steps: list[Commands] = []
    for block in blocks:
        if block["tab"] and block["tab"].lower() != language:
            continue
        text = block["text"]
        if block["syntax"] == "bash":
            steps.append(Commands(text))
        else:
            assert block["syntax"] == "text", f"this block is neither a command nor its output:\n{text}"
            steps[-1].output = text.strip()
    return steps
