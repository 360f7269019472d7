"""Does what the steps of a page say, in a project's folder."""

import re
import shlex
from dataclasses import dataclass

from project import ROOT, Project

# A block, the last sentence before it, and the output that the page promises after it.
STEP = re.compile(
    r"^(?:(?P<sentence>[^`\n].*)\n\n(?:<!--.*\n)?)?```(?P<language>\w+)\n(?P<text>(?:.*\n)*?)```\n"
    r"(?:\nThe output contains:\n\n```text\n(?P<output>.*)\n```\n)?",
    re.MULTILINE,
)
FILE_MODES = {"Save this as": "x", "Replace the whole of": "w", "Add this to the end of": "a"}


@dataclass
class Step:
    sentence: str
    language: str
    text: str
    output: str


def steps_of(page: str, heading: str = r"\d") -> list[Step]:
    """The steps of the sections whose heading starts with this pattern. By default, those are the numbered ones."""
    sections = (ROOT / "docs/guide" / page).read_text().split("\n## ")
    return [Step(**found.groupdict("")) for section in sections if re.match(heading, section) for found in STEP.finditer(section)]


class Reader:
    """`changes` maps what the page says to what we type in its place."""

    def __init__(self, project: Project, changes: dict[str, str]):
        self.project, self.changes = project, changes
        # Each block gets a new shell. This file carries variables and functions to the next one.
        self._state = project.folder.with_suffix(".shell")
        self._state.touch()

    def follow(self, step: Step):
        text = step.text
        for said, typed in self.changes.items():
            text = text.replace(said, typed)
        if step.language == "bash":
            printed = self.type(text)
            assert step.output in printed, f"`{text}` has not printed `{step.output}`, but:\n{printed}"
        else:
            self._write(step.sentence, text)

    def type(self, commands: str) -> str:
        state = shlex.quote(str(self._state))
        return self.project.run(f". {state}; set -a\n{commands}\n{{ export -p; declare -f; }} >{state}")

    def _write(self, sentence: str, text: str):
        order = re.fullmatch(rf"({'|'.join(FILE_MODES)}) `(.*)`:", sentence)
        assert order, f"the page does not say where this block goes:\n{text}"
        file, mode = self.project.folder / order[2], FILE_MODES[order[1]]
        assert mode == "x" or file.exists(), f"the project has no {order[2]}"
        with file.open(mode) as opened:
            opened.write(text)
