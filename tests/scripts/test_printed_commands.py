"""No command in a page, a message or a generated project can fetch a package that only shares a name with ours.

We don't own our names on any registry. npx fetches and runs a missing package, and doesn't ask first if there is no terminal.
"""

import re
import subprocess
import unittest
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Users don't see the tests' commands, and the bundles only repeat the templates.
NOT_PRINTED = [":!tests", ":!packages/tests", ":!*/templates.json"]

NPX = re.compile(r"\bnpx (?!--no-install\b)[^`\n]+")
INSTALLERS = (
    r"(?:npm|pnpm|yarn|bun) (?:install|i|add|exec|dlx)|bunx|pip3? install|pipx (?:install|run)|uvx|uv (?:add|tool install|tool run)"
    r"|poetry add|cargo (?:add|install|binstall)"
)
INSTALL = re.compile(rf"\b(?:{INSTALLERS}) [^`\n&|;]+")
OUR_NAME = re.compile(r"""\s["']?(?:lambda[-_]inbox[\w-]*|inboxctl)(?![\w./*-])""")
OTHER_SOURCE = re.compile(r" --(?:git|path|no-index)\b| --(?:from|spec) \"?(?:git\+|\.?/|vendor/)")


def unsafe_commands(text: str) -> Iterator[str]:
    yield from NPX.findall(text)
    yield from (command for command in INSTALL.findall(text) if OUR_NAME.search(command) and not OTHER_SOURCE.search(command))


class PrintedCommands(unittest.TestCase):
    maxDiff = None

    def test_npx_never_installs_and_our_packages_are_never_installed_by_name(self) -> None:
        search = ["git", "grep", "--untracked", "-I", "--files-with-matches", "-e", "", "--", *NOT_PRINTED]
        names = subprocess.check_output(search, cwd=ROOT, text=True).splitlines()
        self.assertIn("README.md", names)
        found = [f"{name}: {command}" for name in names for command in unsafe_commands((ROOT / name).read_text(errors="replace"))]
        self.assertEqual(found, [], "write `npx --no-install`, and install our packages from git or from a file")

    def test_each_way_to_fetch_by_name_is_found(self) -> None:
        for command in (
            "npx inboxctl status",
            "npx --yes lambda-inbox prune",
            "npm exec lambda-inbox migrate",
            "npm install pg lambda-inbox@latest",
            'pip install "lambda_inbox>=0.1"',
            "pip install --find-links vendor inboxctl",
            "pipx install lambda-inbox-localstack",
            "uvx --from lambda-inbox-localstack inbox-stack",
            "cargo add lambda-inbox-testkit --dev",
            "cargo install --locked inboxctl",
        ):
            self.assertEqual(list(unsafe_commands(f"Run `{command}` first.")), [command])
