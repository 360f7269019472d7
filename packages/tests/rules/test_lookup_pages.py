"""The troubleshooting page agrees with the source of all three languages."""

import re
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
LANGUAGES = ("TypeScript", "Python", "Rust")
SOURCES = {
    "TypeScript": ["packages/node/core/**/*.js", "packages/node/dynamodb/*.js", "packages/node/functions/*.js"],
    "Python": ["packages/python/lambda_inbox/**/*.py"],
    "Rust": [f"crates/lambda-inbox{suffix}/src/**/*.rs" for suffix in ("", "-connect", "-functions", "-store")],
    "SQL": ["migrations/*.sql"],
}
# The troubleshooting page also quotes these, whose source is not in this repository.
THIRD_PARTIES = {"Postgres", "driver", "runtime"}


def read(*patterns: str) -> list[str]:
    files = (file for pattern in patterns for file in ROOT.glob(pattern))
    return [file.read_text("utf-8") for file in files if not file.name.endswith("tests.rs")]


def table_rows(text: str) -> list[list[str]]:
    """Returns the cells of each table row, except for the headers."""
    return [row.split("|") for row in re.findall(r"(?m)^\|( .*)\|$(?!\n\|-)", text)]


def searchable_source(language: str) -> str:
    """Returns the source without comments and unit tests, and with its wrapped strings joined."""
    files = (re.split(r"#\[cfg\(test\)\]\nmod \w+ \{", text)[0] for text in read(*SOURCES[language]))
    source = re.sub(r'(?m)^ *(?:(?://|/?\*|# |--).*|"""\w(?s:.*?)""")', "", "".join(files))
    return re.sub(r"""\\\n *|["'`](?: \+)?\n *f?["'`]""", "", source)


class Troubleshooting(unittest.TestCase):
    def test_each_quoted_text_is_in_the_source_of_its_languages(self) -> None:
        sources = {language: searchable_source(language) for language in SOURCES}
        (page,) = read("docs/guide/troubleshooting.md")
        rows = table_rows(page)
        self.assertTrue(rows)
        missing = []
        for quote in (quote.strip() for row in rows for quote in row[0].split("<br>")):
            match = re.fullmatch(r"`([^`]+)`(?: \((.+)\))?", quote)
            assert match, f"expected `text` or `text` (Language, Language), but found: {quote}"
            languages = set(match[2].split(", ") if match[2] else LANGUAGES) - THIRD_PARTIES
            missing += [f"{language}: {match[1]}" for language in languages if match[1] not in sources[language]]
        self.assertFalse(missing, "update these quotes in docs/guide/troubleshooting.md")


if __name__ == "__main__":
    unittest.main()
