"""The guide's tables agree with the conformance suite, and with what the packages export. It needs no database."""

import ast
import json
import re
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
COLUMNS = {"node": "TypeScript", "python": "Python", "rust": "Rust"}

# The row of features.md for each setting or case that a gap of tests/conformance names.
ROWS = {
    "edi": "EDI keys",
    "a large whole number in a header keeps its digits": "Integer keys above 2^53 in Amazon MQ headers",
    "a decimal with more digits than a float holds keeps them": "Decimal keys over 15 digits in Amazon MQ headers",
}


def features(column):
    """A column of the table, by the text of each row's link."""
    page = (ROOT / "docs/reference/features.md").read_text().partition("## By source")[0]
    head, *rows = (line.split(" | ") for line in re.findall(r"(?m)^\| (.*) \|$", page))
    return {link[1]: row[head.index(column)] for row in rows if (link := re.match(r"\[(.*?)\]", row[0]))}


def exports_of_node():
    for file in (ROOT / "packages/node").glob("**/*.d.ts"):
        yield from re.findall(r"(?m)^export (?:function|class) (\w+)", file.read_text())


def exports_of_python():
    for file in (ROOT / "packages/python/lambda_inbox").glob("**/*.py"):
        for names in re.findall(r"(?ms)^__all__ = (\[.*?\])", file.read_text()):
            yield from ast.literal_eval(names)


class Guide(unittest.TestCase):
    maxDiff = None

    def test_the_table_of_features_says_no_exactly_where_a_language_has_a_gap(self):
        for language, column in COLUMNS.items():
            with self.subTest(language):
                gaps = json.loads((ROOT / f"tests/conformance/gaps/{language}.json").read_text())
                subjects = {gap.get("case") or gap.get("setting") or gap["field"] for gap in gaps}
                self.assertEqual(subjects - ROWS.keys(), set(), "give this gap a row in features.md, and name the row in ROWS")
                lacking, shown = {ROWS[subject] for subject in subjects}, features(column)
                expected = {row: "no" if row in lacking else "yes" for row in ROWS.values()}
                self.assertEqual({row: shown.get(row) for row in expected}, expected)

    def test_each_export_of_the_packages_is_named(self):
        exports = {*exports_of_node(), *exports_of_python()}
        named = set(re.findall(r"`(\w+)`", (ROOT / "docs/reference/api.md").read_text()))
        self.assertLessEqual({"createInbox", "create_inbox"}, exports)
        self.assertEqual(exports - named, set(), "name them in docs/reference/api.md")


class TestedVersions(unittest.TestCase):
    def test_the_table_has_the_versions_that_the_tests_install(self):
        table = (ROOT / "docs/reference/clients.md").read_text("utf-8").split("## Tested versions")[1].split("\n#")[0]
        installed = json.loads((ROOT / "packages/tests/node/package.json").read_text())["dependencies"]
        requirements = (ROOT / "packages/tests/python/requirements.txt").read_text()
        installed |= re.findall(r"(?m)^(\w+)(?:-binary|\[binary\])?==(.*)$", requirements)
        listed = dict(re.findall(r"(?m)^\| ([\w-]+) \| (\d[\d.]+)", table))
        self.assertGreater(len(listed), 10)
        self.assertEqual(listed, {name: installed[name] for name in listed})


if __name__ == "__main__":
    unittest.main()
