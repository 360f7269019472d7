"""The three test runners behind `make test`: how to start each, and how to read its output."""

from __future__ import annotations

import os
import re
from abc import ABC, abstractmethod
from collections import Counter
from pathlib import Path
from typing import NamedTuple

TARGET = Path(os.environ.get("CARGO_TARGET_DIR") or "target").resolve()
DRIVERS = TARGET / "drivers"
# Cargo selects the workspace's default members.
CARGO_OPTIONS = ["--locked", "--features", "lambda-inbox/iam,lambda-inbox/rds-ca-bundle"]
# Of a long failure, the summary shows this many lines from the start, and as many from the end.
EXCERPT_LINES = 15


class Result(NamedTuple):
    passed: int
    failures: list[str]


class Suite(ABC):
    """A test program or file. With `filters`, only the tests whose names match one of them run."""

    def __init__(self, name: str, *filters: str) -> None:
        self.name = name
        self.filters = filters

    @abstractmethod
    def command(self) -> list[str]: ...

    @abstractmethod
    def parse(self, output: str) -> tuple[int, list[tuple[str, str]]]:
        """Returns the number of passed tests, and the name and text of each failure."""

    def result(self, output: str, exit_code: int) -> Result:
        passed, failures = self.parse(output)
        if not failures and (exit_code or not passed):
            failures = [("", f"{output}\nThe suite exited with code {exit_code}, and {passed} tests passed.")]
        return Result(passed, [self.describe(test, text) for test, text in failures])

    def describe(self, test: str, text: str) -> str:
        lines = text.strip("\n").splitlines()
        if len(lines) > 2 * EXCERPT_LINES:
            lines[EXCERPT_LINES:-EXCERPT_LINES] = ["[the log has the rest]"]
        # Node's test names are sentences, and its filter is a regular expression, so a dot replaces each special character.
        selection = " ".join([self.name, *re.sub(r"[^\w :,-]", ".", test).split()])
        return "\n  ".join([f"FAILED: {self.name} {test}", *lines, f'To repeat it: make test ONLY="{selection}"'])


class Rust(Suite):
    def target(self) -> list[str]:
        return ["--lib"] if self.name == "unit" else ["--test", self.name]

    def command(self) -> list[str]:
        # The skipped tests need PgBouncer 1.21, which `make test-pgbouncer` provides.
        return ["cargo", "test", *CARGO_OPTIONS, "--no-fail-fast", *self.target(), "--", "--skip", "a_tracking_pooler", *self.filters]

    def parse(self, output: str) -> tuple[int, list[tuple[str, str]]]:
        failures = re.findall(r"^---- (\S+) stdout ----\n(.*?)(?=^---- |^failures:)", output, re.MULTILINE | re.DOTALL)
        # Without the backtrace, the panic's message comes last, where the excerpt keeps it.
        failures = [(name, re.sub(r"stack backtrace:\n( .*\n)*", "", text)) for name, text in failures]
        slow = re.findall(r"^test (\S+) has been running", output, re.MULTILINE)
        stopped = "The test did not finish, so its suite was stopped. The log has the other tests' results."
        failures += [(name, stopped) for name in slow if f"test {name} ... " not in output]
        return sum(map(int, re.findall(r"^test result: \w+\. (\d+) passed", output, re.MULTILINE))), failures


class Packages(Suite):
    """A file for Python's unittest. Most of these test both packages."""

    def command(self) -> list[str]:
        return [str(DRIVERS / "python/bin/python"), "-B", "packages/tests/run.py", self.name, *(f"-k{name}" for name in self.filters)]

    def parse(self, output: str) -> tuple[int, list[tuple[str, str]]]:
        found = re.findall(r"^={70}\n(?:FAIL|ERROR): (\w+) (\S+)(.*?)(?=^={70}|^-{70}\nRan )", output, re.MULTILINE | re.DOTALL)
        # An error in an import or in setUpClass belongs to no test.
        failures = [(name if name.startswith("test_") and "_FailedTest" not in place else "", place + text) for name, place, text in found]
        failed = len({(name, place) for name, place, _ in found if name.startswith("test_")})
        ran = sum(map(int, re.findall(r"^Ran (\d+) test", output, re.MULTILINE)))
        skipped = sum(map(int, re.findall(r"^(?:OK|FAILED) .*skipped=(\d+)", output, re.MULTILINE)))
        return max(ran - skipped - failed, 0), failures


class Node(Suite):
    def command(self) -> list[str]:
        return ["node", "--test-reporter=tap", *(f"--test-name-pattern={name}" for name in self.filters), f"packages/tests/{self.name}"]

    def parse(self, output: str) -> tuple[int, list[tuple[str, str]]]:
        failures = re.findall(r"^not ok \d+ - (.*?)\n  ---\n(.*?)^  \.\.\.$", output, re.MULTILINE | re.DOTALL)
        return sum(map(int, re.findall(r"^# pass (\d+)", output, re.MULTILINE))), failures


def summary(results: list[Result], left_out: str) -> str:
    """Returns the totals, and what was skipped for lack of a program. `left_out` is the content of the file TESTS_LEFT_OUT."""
    lines = sorted(set(left_out.splitlines()))
    # A Rust test that lacks a program returns early, so Cargo counts it as passed.
    in_rust = {line: found[1] for line in lines if (found := re.fullmatch(r"[\w:]+ needs (.*)", line))}
    skipped = Counter(in_rust.values())
    passed = sum(result.passed for result in results) - sum(skipped.values())
    failed = sum(len(result.failures) for result in results)
    notes = [f"Rust tests that need {need}: {count}" for need, count in skipped.items()] + [line for line in lines if line not in in_rust]
    return "\nSkipped: ".join([f"{passed} passed, {failed} failed", *notes])
