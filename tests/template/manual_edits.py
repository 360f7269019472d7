"""Edits a generated project as the manual says, so that it has the SQS message ID as its key and keeps keys for 14 days."""

import re
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "manual"))

from marked import marked

# For each language: its row in the manual's table, its handler, its stack test, and how that test runs a statement.
LANGUAGES = {
    "typescript": ("TypeScript", "src/handler.ts", "tests/stack.test.ts", 'await query("{}");'),
    "python": ("Python", "src/handler.py", "tests/stack.py", 'query("{}")'),
    "rust": ("Rust", "src/main.rs", "tests/stack.rs", 'query("{}").await?;'),
}
TEMPLATES = {"template.yaml": "SAM", "app.ts": "CDK", "main.tf": "Terraform"}


def code_in_row(text: str, first_cell: str) -> list[list[str]]:
    """Returns the code spans in each of the row's other cells."""
    (row,) = re.findall(rf"(?m)^\| {first_cell}\b.*? \|(.*)\|$", text)
    return [re.findall("`(.*?)`", cell) for cell in row.split("|")]


def replace(file: Path, pattern: str, replacement: str) -> None:
    text, count = re.subn(pattern, replacement, file.read_text(), count=1)
    assert count, f"{file} lacks {pattern}"
    file.write_text(text)


def use_the_message_id(folder: Path, language: str) -> None:
    name, handler, stack_test, query = LANGUAGES[language]
    from_handler, [from_stack_test] = code_in_row(marked("message-id-edits"), name)
    for code in from_handler:
        replace(folder / handler, re.escape(code), "")
    test = folder / stack_test
    if test.exists():
        replace(test, re.escape(from_stack_test), "")
        replace(test, r".*send\(.p-1.*\n", "")
        statements = marked("message-id-statements").splitlines()
        calls = "".join(rf"\1{query.format(statement)}\n" for statement in statements)
        replace(test, r"( *).*send\(.p-3", rf"{calls}\g<0>")


def keep_keys_for_14_days(folder: Path, store: str = "postgres") -> None:
    (template,) = (folder / name for name in TEMPLATES if (folder / name).exists())
    keys, source, [dead_letters] = code_in_row(marked("retention-edits"), TEMPLATES[template.name])

    def set_value(setting: str, after: str = "") -> None:
        name = re.match(r"\w+", setting)[0]
        replace(template, rf"({after}(?s:.*?))\b{name} *[:=] [^}}\n]*", rf"\g<1>{setting}")

    set_value(dead_letters, after='(?:DeadLetters[:\']|"dead_letters")')
    if template.name == "app.ts":
        replace(template, r"InboxConsumer\(stack, 'Inbox', \{", rf"\g<0> {keys[0]}, {source[0]},")
    elif store == "postgres":
        for setting in keys[:1] + source:
            set_value(setting)
    else:
        set_value(keys[-1])
    ages = re.search(r"from (\d+) and (\d+) days to (\d+) and (\d+)", marked("retention-test-ages")).groups()
    for test in folder.glob("tests/stack.*"):
        for old, new in zip(ages[:2], ages[2:]):
            replace(test, rf"\b{old}\b", new)


def make_all(folder: Path, language: str, store: str = "postgres") -> None:
    use_the_message_id(folder, language)
    keep_keys_for_14_days(folder, store)
