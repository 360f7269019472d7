"""A generated project that depends on the last commit, and a shell in its folder."""

import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR") or ROOT / "target").resolve()


def temporary_folder(at_the_end) -> Path:
    folder = Path(tempfile.mkdtemp(prefix="stack-test-"))
    at_the_end(shutil.rmtree, folder)
    return folder


class Project:
    def __init__(self, folder: Path, language: str, source: str = "sqs", origin: Path = ROOT):
        self.folder = folder
        options = ["--name", "web-shop", "--language", language, "--source", source, "--from", origin]
        printed = subprocess.check_output(["node", ROOT / "packages/node/cli/main.js", "init", folder, *options], text=True)
        [self.command] = re.findall("on LocalStack.*run: (.*)", printed)
        self.variables = {name: value for name, value in os.environ.items() if name != "DATABASE_URL"} | {"NO_COLOR": "1"}

    def use_installed_tool(self) -> None:
        """Saves the project from installing its own copy."""
        self.variables["PATH"] += f"{os.pathsep}{TARGET}/localstack/venv/bin"

    def start(self, line: str, **variables: str) -> subprocess.Popen:
        streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        return subprocess.Popen(["bash", "-ec", line], cwd=self.folder, env=self.variables | variables, process_group=0, **streams)

    def run(self, line: str, code: int | None = 0, **variables: str) -> str:
        """Returns the output. A `code` of None accepts any failure."""
        with self.start(line, **variables) as shell:
            output, _ = shell.communicate()
        assert shell.returncode != 0 if code is None else shell.returncode == code, f"`{line}` ended with {shell.returncode}:\n{output}"
        return output

    @contextmanager
    def edited(self, path: str, old: str, new: str) -> Iterator[None]:
        file = self.folder / path
        text = file.read_text()
        assert old in text, f"{path} lacks {old}"
        file.write_text(text.replace(old, new))
        try:
            yield
        finally:
            file.write_text(text)

    def add_second_consumer(self, old_code: str, new_code: str) -> None:
        """Makes the template edits of the manual's checklist."""
        file = self.folder / "template.yaml"
        text = file.read_text()
        names = "Queue|DeadLetters|Consumer|Mapping|Alarms"
        copies = "".join(re.findall(rf"(?m)^  (?:{names}):\n(?:    .*\n)+", text)).replace(old_code, new_code)
        copies = re.sub(r"&\w+ ", "", copies)
        copies = re.sub(rf"(?m)(^  |!Ref |!GetAtt )({names})\b", r"\1Refunds\2", copies)
        text = text.replace("\nResources:\n", f"\nResources:\n{copies}").replace(
            'ConsumerName: "web-shop"', 'ConsumerName: "web-shop,refunds"'
        )
        file.write_text(f"{text}  RefundsQueueUrl:\n    Value: !Ref RefundsQueue\n")
