"""The options reference and the troubleshooting page agree with the source of all three languages."""

import ast
import re
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
LANGUAGES = ("TypeScript", "Python", "Rust")
SOURCES = {
    "TypeScript": ["packages/node/core/**/*.js", "packages/node/dynamodb/*.js", "packages/node/functions/*.js"],
    "Python": ["packages/python/lambda_inbox/**/*.py"],
    "Rust": [f"crates/lambda-inbox{suffix}/src/**/*.rs" for suffix in ("", "-connect", "-functions", "-store")],
    "SQL": ["crates/lambda-inbox-store/schema.sql"],
}
# The troubleshooting page also quotes these, whose source is not in this repository.
THIRD_PARTIES = {"Postgres", "driver", "runtime"}


def read(*patterns: str) -> list[str]:
    files = (file for pattern in patterns for file in ROOT.glob(pattern))
    return [file.read_text("utf-8") for file in files if not file.name.endswith("tests.rs")]


def table_rows(text: str) -> list[list[str]]:
    """Returns the cells of each table row, except for the headers."""
    return [row.split("|") for row in re.findall(r"(?m)^\|( .*)\|$(?!\n\|-)", text)]


def typescript_members(interface: str) -> set[str]:
    source = "".join(read("packages/node/index.d.ts", "packages/node/types/*.d.ts"))
    ((header, body),) = re.findall(rf"(?ms)^export interface {interface}\b(.*?)\{{$(.*?)^\}}", source)
    bases = re.findall(r"\b(?!Omit\b)[A-Z]\w+", re.sub(r"^<.*?\w>", "", header).partition(" extends ")[2])
    members = set(re.findall(r"(?m)^  (?:readonly )?(\w+)\??[:(<]", body))
    return members.union(*map(typescript_members, bases))


def python_members(file: str, name: str) -> set[str]:
    """Returns a class's public members, or the keyword-only parameters of a function or a `Class.method`."""
    (source,) = read(f"packages/python/lambda_inbox/_core/{file}")
    members: set[str] = set()
    nodes = ast.parse(source).body
    if "." in name:
        owner, name = name.split(".")
        nodes = next(node.body for node in nodes if isinstance(node, ast.ClassDef) and node.name == owner)
    for node in nodes:
        if isinstance(node, ast.FunctionDef) and node.name == name:
            members.update(parameter.arg for parameter in node.args.kwonlyargs)
        elif isinstance(node, ast.ClassDef) and node.name == name:
            members.update(ast.unparse(item.target) for item in node.body if isinstance(item, ast.AnnAssign))
            members.update(item.name for item in node.body if isinstance(item, ast.FunctionDef))
            members.update(*(python_members(file, ast.unparse(base)) for base in node.bases))
    return {member for member in members if not member.startswith("_")}


def rust_members(name: str) -> set[str]:
    """Returns a struct's public fields and methods, including those that `setters!` defines."""
    source = "".join(read("crates/lambda-inbox/src/**/*.rs"))
    blocks = "".join(re.findall(rf"(?ms)^(?:pub struct|impl\S*) {name}\b.*?^\}}", source))
    fields = re.findall(r"(?m)^    pub (\w+):", blocks)
    methods = re.findall(r"(?m)^    pub (?:\w+ )?fn (\w+)[^(]*\(\s*&?(?:mut )?self", blocks)
    setters = re.findall(r"(?m)^ +(\w+)\(\w+: .*\) => ", blocks)
    return {*fields, *methods, *setters}


def searchable_source(language: str) -> str:
    """Returns the source without comments and unit tests, and with its wrapped strings joined."""
    files = (re.split(r"#\[cfg\(test\)\]\nmod \w+ \{", text)[0] for text in read(*SOURCES[language]))
    source = re.sub(r'(?m)^ *(?:(?://|/?\*|# |--).*|"""\w(?s:.*?)""")', "", "".join(files))
    return re.sub(r"""\\\n *|["'`](?: \+)?\n *f?["'`]""", "", source)


class Options(unittest.TestCase):
    def assert_lists(self, heading: str, *members: set[str]) -> None:
        (page,) = read("docs/reference/options.md")
        rows = table_rows(page.split(f"## {heading}\n")[1].split("\n## ")[0])
        for column, language in enumerate(LANGUAGES):
            with self.subTest(language):
                listed = [name for row in rows for name in re.findall(r"`(\w+)`", row[column])]
                self.assertCountEqual(listed, members[column], "first: options.md, second: the types")

    def test_it_lists_exactly_the_inbox_options(self) -> None:
        self.assert_lists(
            "Inbox options",
            typescript_members("InboxOptions"),
            python_members("inbox/types.py", "InboxOptions") | python_members("inbox/overloads.py", "create_inbox"),
            rust_members("InboxBuilder") - {"build"},
        )

    def test_it_lists_exactly_the_message_fields(self) -> None:
        self.assert_lists(
            "Message fields",
            typescript_members("InboxMessage"),
            python_members("record/inbox_message.py", "InboxMessage"),
            rust_members("Message"),
        )

    def test_it_lists_exactly_the_call_options(self) -> None:
        self.assert_lists(
            "Call options",
            typescript_members("OnceOptions"),
            python_members("inbox/create.py", "Inbox.once"),
            rust_members("Once"),
        )

    def test_it_lists_exactly_the_publish_options(self) -> None:
        self.assert_lists(
            "Publish options",
            typescript_members("PublishOptions"),
            python_members("inbox/types.py", "PublishOptions"),
            rust_members("Outgoing"),
        )


class Troubleshooting(unittest.TestCase):
    def test_each_quoted_text_is_in_the_source_of_its_languages(self) -> None:
        sources = {language: searchable_source(language) for language in SOURCES}
        (page,) = read("docs/guide/troubleshooting.md")
        rows = table_rows(page)
        self.assertGreaterEqual(len(rows), 20)
        missing = []
        for quote in (quote.strip() for row in rows for quote in row[0].split("<br>")):
            match = re.fullmatch(r"`([^`]+)`(?: \((.+)\))?", quote)
            assert match, f"expected `text` or `text` (Language, Language), but found: {quote}"
            languages = set(match[2].split(", ") if match[2] else LANGUAGES) - THIRD_PARTIES
            missing += [f"{language}: {match[1]}" for language in languages if match[1] not in sources[language]]
        self.assertFalse(missing, "update these quotes in docs/guide/troubleshooting.md")


if __name__ == "__main__":
    unittest.main()
