"""Adds the lines that `add` has printed to a template, as a user would: printed_lines.py TEMPLATE <OUTPUT"""

import json
import re
import sys
from pathlib import Path

import yaml


class Loader(yaml.SafeLoader):
    """Reads the short form of CloudFormation's functions as their long form."""


def long_form(loader: Loader, name: str, node: yaml.Node) -> dict:
    argument = loader.construct_scalar(node) if isinstance(node, yaml.ScalarNode) else loader.construct_sequence(node, deep=True)
    if name == "GetAtt" and isinstance(argument, str):
        argument = argument.split(".", 1)
    return {name if name in ("Ref", "Condition") else f"Fn::{name}": argument}


Loader.add_multi_constructor("!", long_form)


def parse(text: str):
    # Going through JSON separates the values that share an anchor.
    return json.loads(json.dumps(yaml.load(text, Loader), default=str))


def merged(old, new):
    if isinstance(old, dict) and isinstance(new, dict) and not any(key == "Ref" or key.startswith("Fn::") for key in new):
        return old | {key: merged(old.get(key), value) for key, value in new.items()}
    return old + new if isinstance(old, list) else new


def add_printed_lines(template: Path, printed: str) -> dict:
    content = parse(template.read_text("utf-8-sig"))
    for lines in re.findall(r"(?m)^\n((?:Transform|Parameters|Resources|Outputs):.*\n(?:.+\n)*)", printed):
        content = merged(content, parse(lines))
    template.write_text(yaml.safe_dump(content, sort_keys=False))
    return content


if __name__ == "__main__":
    add_printed_lines(Path(sys.argv[1]), sys.stdin.read())
