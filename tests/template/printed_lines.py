"""Adds the lines that `add` has printed to a template, as a user would: printed_lines.py TEMPLATE <OUTPUT"""

import re
import sys
from pathlib import Path

from samcli.yamlhelper import yaml_dump, yaml_parse


def merged(old, new):
    if isinstance(old, dict) and isinstance(new, dict):
        return old | {key: merged(old.get(key), value) for key, value in new.items()}
    return old + new if isinstance(old, list) else new


def add_printed_lines(template: Path, printed: str) -> None:
    content = yaml_parse(template.read_text())
    for lines in re.findall(r"(?m)^\n((?:Parameters|Resources):\n(?:.+\n)+)", printed):
        content = merged(content, yaml_parse(lines))
    template.write_text(yaml_dump(content))


if __name__ == "__main__":
    add_printed_lines(Path(sys.argv[1]), sys.stdin.read())
