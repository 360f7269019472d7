"""Does what the steps of a page say, in a project's folder."""

import shlex
import sys

from project import ROOT, Project

sys.path.append(str(ROOT / "tests/manual"))

from tutorial import Commands, Edit


class Reader:
    """`changes` maps what the page says to what we type in its place."""

    def __init__(self, project: Project, changes: dict[str, str]):
        self.project, self.changes = project, changes
        # Each block gets a new shell. This file carries variables and functions to the next one.
        self._state = project.folder.with_suffix(".shell")
        self._state.touch()

    def follow(self, step: Commands | Edit):
        text = step.text
        for said, typed in self.changes.items():
            text = text.replace(said, typed)
        if isinstance(step, Commands):
            printed = self.type(text)
            assert step.output in printed, f"`{text}` has not printed `{step.output}`, but:\n{printed}"
        else:
            self._write(step, text)

    def type(self, commands: str) -> str:
        state = shlex.quote(str(self._state))
        return self.project.run(f". {state}; set -a\n{commands}\n{{ export -p; declare -f; }} >{state}")

    def _write(self, edit: Edit, text: str):
        file = self.project.folder / edit.file
        assert edit.mode == "x" or file.exists(), f"the project has no {edit.file}"
        with file.open(edit.mode) as opened:
            opened.write(text)
