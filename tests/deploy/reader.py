"""Does what the steps of a page say, in a project's folder."""

import shlex
import sys

from project import ROOT, Project

sys.path.append(str(ROOT / "tests/manual"))

from marked import marked
from tutorial import Commands

# MiniStack has no `?a ?b` in its filter patterns, so this applies a pattern's terms with grep. For SQS, version 1 of the AWS CLI
# ignores AWS_ENDPOINT_URL.
AWS_FOR_THE_EMULATOR = r"""
aws() {
  local arguments=() terms=.
  while (($#)); do
    if [[ $1 == --filter-pattern ]]; then
      terms=$(xargs -n 1 <<<"$2" | sed 's/^?//')
      shift 2
    else
      arguments+=("$1")
      shift
    fi
  done
  if [[ $terms == . ]]; then
    command aws --endpoint-url "$AWS_ENDPOINT_URL" "${arguments[@]}"
  else
    command aws --endpoint-url "$AWS_ENDPOINT_URL" "${arguments[@]}" | grep -F "$terms"
  fi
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
    """Has a shell that is set up as the page says, and nothing that tells where the database is."""

    def __init__(self, project: Project):
        self.project, self.shell = project, Reader(project, {})
        self.shell.type(AWS_FOR_THE_EMULATOR)
        self.run(marked("shell-outputs"), {"payments": project.name})
        self.run(marked("shell-setup"))

    def run(self, command: str, changes: dict[str, str] | None = None) -> str:
        """Types a command of the manual. Returns its standard output."""
        for said, typed in (changes or {}).items():
            assert said in command, f"`{command}` has no `{said}`"
            command = command.replace(said, typed)
        return self.shell.type(command)
