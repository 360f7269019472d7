"""Finds the SET, RESET and set_config calls in a query whose parameters have been merged into it."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from ...ground.statement import BLOCK, WORD, masked, split_statements

NAME = r'(time\s+zone|session\s+authorization|[\w."]+)'
SET_LOCAL = rf"(?i)\bset\s+local\s+{NAME}"
PLAIN_SET = rf"(?i)(re)?set\s+(?:session\s+(?!authorization))?(?!local\s|transaction\s|constraints\s){NAME}"
ALIASES = {"time zone": "timezone", "schema": "search_path", "names": "client_encoding", "session authorization": "session_authorization"}

CAST = r"(?:\s*::\s*\w+)?"
ONLY_SET_CONFIG = rf"(?i)select(?:\s*(?:pg_catalog\.)?set_config\s*\([^()]*\)(?:\s+as\s+{WORD})?\s*,?)+"


class SettingChange(NamedTuple):
    # Empty if we cannot read the setting's name, or whether the change is local.
    name: str
    is_local: bool
    is_reset: bool = False
    # A statement that makes only this change. We compare it in place of the setting's value.
    sql: str = ""
    # False if the value or the call itself depends on the rest of its statement.
    can_repeat: bool = True


def setting_changes(sql: str) -> list[SettingChange]:
    if not re.search(r"(?i)set_config|\bset\s+local\b|(?:^|;|\*/)\s*(?:re)?set\s", sql, re.MULTILINE):
        return []
    changes = []
    for statement in split_statements(sql):
        if found := re.match(PLAIN_SET, masked(statement)):
            changes.append(SettingChange(_name_of(found[2]), is_local=False, is_reset=bool(found[1]), sql=statement))
        for code in statement, *(body for _, body in re.findall(BLOCK, statement)):
            changes += [SettingChange(_name_of(name), is_local=True) for name in re.findall(SET_LOCAL, masked(code))]
            changes += _set_config_calls(code)
    return changes


def _name_of(words: str) -> str:
    name = " ".join(words.lower().replace('"', "").split())
    return ALIASES.get(name, name)


def _set_config_calls(code: str) -> Iterator[SettingChange]:
    mask = masked(code)
    for call in re.finditer(r"(?i)\bset_config\s*\(", mask):
        arguments = _arguments_at(call.end(), code, mask)
        name = re.fullmatch(rf"(?i)\s*e?'([\w.$]+)'{CAST}\s*", arguments[0])
        is_local = re.fullmatch(rf"(?i)\s*'?(?:t|true|yes|on|1)'?{CAST}\s*", arguments[-1])
        is_plain = re.fullmatch(rf"(?i)\s*'?(?:f|false|no|off|0)'?{CAST}\s*", arguments[-1])
        if name and (is_local or is_plain):
            sql = f"SELECT set_config({','.join(arguments)})"
            yield SettingChange(name[1].lower(), bool(is_local), sql=sql, can_repeat=bool(re.fullmatch(ONLY_SET_CONFIG, mask)))
        elif not is_plain:
            yield SettingChange("", is_local=True)


def _arguments_at(start: int, code: str, mask: str) -> list[str]:
    """The arguments of the call whose opening parenthesis is just before `start`."""
    arguments = []
    depth = 0
    for mark in re.compile(r"[(),]").finditer(mask, start):
        if depth == 0 and mark[0] != "(":
            arguments.append(code[start : mark.start()])
            start = mark.end()
        depth += {"(": 1, ")": -1, ",": 0}[mark[0]]
        if depth < 0:
            break
    return arguments or [""]
