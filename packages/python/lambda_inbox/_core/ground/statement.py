"""Reads a handler's SQL, as far as its words tell. We cannot see into a function, a view or a trigger."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Any

WORD = r'(?:"[^"]+"|[\w$]+)'
# Its group is the name without the schema.
TABLE = rf"(?:only\s+)?(?:{WORD}\s*\.\s*)*({WORD})"

COMMENT = r"--[^\n]*|/\*.*?\*/|\ufeff"
STRING = r"\b[eE]'(?:[^'\\]|\\.|'')*'|'[^']*'|(?<![\w$])(\$(?:[^\W\d]\w*)?\$).*?\1"

CHANGES = rf"(insert|merge)\s+into\s+{TABLE}|(delete)\s+from\s+{TABLE}|(update)\s+{TABLE}(?:\s+as)?(?:\s+{WORD})?\s+set\b"
COMMANDS = rf"(truncate)\s+(?:table\s+)?{TABLE}|(call)\s+{TABLE}|(copy)\s+{TABLE}\s*(?:\([^)]*\)\s*)?\bfrom\b"
# In these places, FROM and USING are followed by columns.
BEFORE_COLUMNS = (
    r"(?i)\bis\s+(?:not\s+)?distinct\s+from\b|\b(?:extract|substring|trim|overlay)\s*\([^()]*?\bfrom\b|\busing\s*\((?![^()]*\bjoin\b)"
)
TABLE_LIST = r"(?is)\b(?:from|using|truncate)\b(.*?)(?=\b(?:where|group\s+by|order\s+by|returning|select|update\s+set)\b|;|$)"
INNERMOST = r"\(([^()]*)\)"
# Code that runs at once.
BLOCK = r"(?is)(?:^|;)\s*(?:do\b|create or replace function pg_temp\.)[^$;]*(\$\w*\$)(.*?)\1"


def text_of(query: Any, context: Any) -> str:
    """The drivers also take bytes, composed SQL and template strings. `context` is a cursor or a connection."""
    if hasattr(query, "as_string"):
        return str(query.as_string(context))
    return query.decode(errors="replace") if isinstance(query, bytes) else "_".join(getattr(query, "strings", [str(query)]))


def sql_of_call(context: Any, method: str, arguments: Sequence[Any], options: dict[str, Any]) -> str:
    """What a method of a driver's cursor or connection will send, without the parameters."""
    if method.startswith("copy_") and method != "copy_expert":
        table = options.get("table") or options.get("table_name") or arguments[0 if method.endswith("_table") else 1]
        return f'COPY "{table}" {"TO STDOUT" if method == "copy_to" else "FROM STDIN"}'
    if method == "callproc":
        return f"SELECT {arguments[0]}()"
    named = (options[it] for it in ("query", "sql", "statement", "command") if it in options)
    return text_of(arguments[0] if arguments else next(named, ""), context)


def statements_of(sql: str) -> list[str]:
    """Without comments, and with empty strings."""

    def blank(found: re.Match[str]) -> str:
        if found[0].startswith('"'):
            return re.sub(r"[;()]", "_", found[0])
        return " " if found[0][0] in "-/\ufeff" else "''"

    return [it.strip() for it in re.sub(rf'(?s){COMMENT}|{STRING}|"[^"]*"', blank, sql).split(";") if it.strip()]


def code_in(sql: str) -> list[str]:
    """Like `statements_of`, and also the statements in DO blocks."""
    statements = statements_of(sql)
    return statements + _in_blocks(sql, statements)


def _in_blocks(sql: str, statements: list[str]) -> list[str]:
    has_block = any(re.match(r"(?i)do\b|create\b", it) for it in statements)
    return [it for _, body in re.findall(BLOCK, sql) for it in statements_of(body)] if has_block else []


def masked(sql: str) -> str:
    """SQL of the same length, in which comments are spaces, and no string or quoted name contains SQL's punctuation."""

    def mask(found: re.Match[str]) -> str:
        if found[0].startswith('"'):
            return re.sub(r"[;(),]", "_", found[0])
        return (" " if found[0][0] in "-/\ufeff" else "'") * len(found[0])

    return re.sub(rf'(?s){COMMENT}|{STRING}|"[^"]*"', mask, sql)


def split_statements(sql: str) -> list[str]:
    """The original text of each statement, without the comments before and after it."""
    return [sql[found.start() : found.end()] for found in re.finditer(r"[^;\s](?:[^;]*[^;\s])?", masked(sql))]


def writes_in(statement: str, is_in_block: bool = False) -> list[tuple[str, str]]:
    """The verb and the table of each write."""
    pattern = rf"(?i)[()]\s*(?:{CHANGES})" if re.match(r"(?i)with\b", statement) else rf"(?i)^(?:{CHANGES}|{COMMANDS})"
    pairs = (filter(None, groups) for groups in re.findall(rf"(?i)\b(?:{CHANGES})" if is_in_block else pattern, statement))
    return [(verb.upper(), table.strip('"')) for verb, table in pairs]


def write_of(sql: str) -> str | None:
    """The first write, such as "UPDATE stock"."""
    statements = statements_of(sql)
    writes = [write for it in statements for write in writes_in(it)]
    writes += [write for it in _in_blocks(sql, statements) for write in writes_in(it, is_in_block=True)]
    return " ".join(writes[0]) if writes else None


def tables_read_by(statement: str) -> set[str]:
    """In lower case, and with some names that are no tables. An INSERT does not read its own table."""
    statement = re.sub(BEFORE_COLUMNS, lambda found: " _(" if "(" in found[0] else " = ", statement)
    names = re.findall(rf"(?i)\b(?:from|join|using|update|table|copy|truncate(?!\s+table)|merge\s+into)\b[\s(]*{TABLE}", statement)
    # A comma separates tables only at the nesting level of its FROM.
    levels = []
    while inner := re.findall(INNERMOST, statement):
        levels += inner
        statement = re.sub(INNERMOST, " _ ", statement)
    for listed in re.findall(TABLE_LIST, ";".join([statement, *levels])):
        names += re.findall(rf"(?i),\s*{TABLE}", listed)
    return {name.strip('"').lower() for name in names}


def savepoint_in(statement: str) -> tuple[str, str] | None:
    """The verb (savepoint, release or rollback) and the savepoint's name."""
    found = re.fullmatch(rf"(?i)(savepoint|release|rollback(?:\s+\w+)?\s+to)\s+(?:savepoint\s+)?({WORD})", statement)
    return (found[1].split()[0].lower(), found[2].strip('"').lower()) if found else None
