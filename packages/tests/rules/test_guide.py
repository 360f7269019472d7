"""The guide's tables agree with the conformance suite and the tested versions. It needs no database."""

import json
import re
import sys
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[3] / "tests/manual"))

from marked import marked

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
    head, *rows = (line.split(" | ") for line in re.findall(r"(?m)^\| (.*) \|$", marked("features-by-language")))
    return {link[1]: row[head.index(column)] for row in rows if (link := re.match(r"\[(.*?)\]", row[0]))}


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


class TestedVersions(unittest.TestCase):
    def test_the_table_has_the_versions_that_the_tests_install(self):
        table = marked("tested-versions")
        installed = json.loads((ROOT / "packages/tests/node/package.json").read_text())["dependencies"]
        requirements = (ROOT / "packages/tests/python/requirements.txt").read_text()
        installed |= re.findall(r"(?m)^(\w+)(?:-binary|\[binary\])?==(.*)$", requirements)
        listed = dict(re.findall(r"(?m)^\| ([\w-]+) \| (\d[\d.]+)", table))
        self.assertGreater(len(listed), 10)
        self.assertEqual(listed, {name: installed[name] for name in listed})


if __name__ == "__main__":
    unittest.main()
