"""Does what the steps of a page say, in a project's folder."""

import shlex
import sys

from project import ROOT, Project

sys.path.append(str(ROOT / "tests/manual"))

from marked import marked
from tutorial import Commands

# PyPI has only version 1 of the AWS CLI, which lacks `logs tail`, so this sends the same request through `filter-log-events`.
# For SQS, that version also ignores AWS_ENDPOINT_URL.
AWS_FOR_THE_EMULATOR = r"""
aws() {
  if [[ $1 == logs && $2 == tail && $4 == --since ]]; then
    set -- logs filter-log-events --log-group-name "$3" "${@:6}" --query 'events[].[message]' --output text
  fi
  command aws --endpoint-url "$AWS_ENDPOINT_URL" "$@"
}
"""


class Reader:
    """`changes` maps what the page says to what we type in its place."""

    def __init__(self, project: Project, changes: dict[str, str]):
        self.project, self.changes = project, changes
        # Each block gets a new shell. This file carries variables and functions to the next one.
        self._state = project.folder.with_suffix(".shell")
        self._state.touch()

    def follow(self, step: Commands):
        text = step.text
        for said, typed in self.changes.items():
            text = text.replace(said, typed)
        printed = self.type(text)
        assert step.output in printed, f"`{text}` has not printed `{step.output}`, but:\n{printed}"

    def type(self, commands: str) -> str:
        state = shlex.quote(str(self._state))
        return self.project.run(f". {state}; set -a\n{commands}\n{{ export -p; declare -f; }} >{state}")


class Engineer:
    """Has a shell that knows the stack's name, and nothing that tells where the database is."""

    def __init__(self, project: Project):
        self.project, self.shell = project, Reader(project, {})
        self.shell.type(AWS_FOR_THE_EMULATOR)
        self.run(marked("name-stack"), {"payments": project.name})

    def run(self, command: str, changes: dict[str, str] | None = None) -> str:
        """Types a command of the manual. Returns its standard output."""
        for said, typed in (changes or {}).items():
            assert said in command, f"`{command}` has no `{said}`"
            command = command.replace(said, typed)
        return self.shell.type(command)
