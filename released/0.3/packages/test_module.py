"""The Terraform module of release 0.1.3 keeps its variables, outputs and addresses. This reads its text, so it needs no provider."""

import json
import re
import unittest

from premises import HERE, ROOT

MODULE = ROOT / "deploy/terraform"
RELEASED = json.loads((HERE / "module.json").read_bytes())
# A heredoc, a comment, a string, a word or a sign.
TOKEN = re.compile(r'<<-?(\w+)\n[\s\S]*?\n\s*\1\b|(?:#|//).*|"(?:\\.|[^"\\\n])*"|[\w.-]+|\n|\S')


def text_of(folder):
    return "\n".join(file.read_text(encoding="utf-8") for file in sorted(folder.glob("*.tf")))


def arguments(text):
    """The `name = value` pairs at the top of a block or an object. The values have no spaces, and commas in place of newlines."""
    depth, parts = 0, [""]
    for token in (it[0] for it in TOKEN.finditer(text) if not it[0].startswith(("#", "//"))):
        depth += (token in "({[") - (token in ")}]")
        if depth == 0 and token in ",\n":
            parts.append("")
        else:
            parts[-1] += token.replace("\n", ",")
    return dict(part.split("=", 1) for part in parts if re.match(r"\w+=", part))


def inputs():
    """Each variable, and each attribute of an object, with its type and its default. One that is required has no default."""
    found = {}

    def add(path, kind, default):
        inner = re.fullmatch(r"object\(\{(.*)\}\)", kind)
        found[path] = {"type": "object" if inner else kind} | ({"default": default} if default else {})
        for name, value in arguments(inner[1] if inner else "").items():
            optional = re.fullmatch(r"optional\((\w+(?:\(.*\))?)(?:,(.*))?\)", value)
            add(f"{path}.{name}", optional[1] if optional else value, optional and (optional[2] or "null"))

    for name, body in re.findall(r'^variable "(\w+)" \{$(.*?)^\}', text_of(MODULE), re.MULTILINE | re.DOTALL):
        given = arguments(body)
        add(name, given.get("type", "any"), given.get("default"))
    return found


def addresses(folder):
    """Those of resources and modules, and those that a block `moved` takes care of."""
    text = text_of(folder)
    found = {".".join(it) for it in re.findall(r'^resource "(\w+)" "(\w+)"', text, re.MULTILINE)}
    for name, source in re.findall(r'^module "(\w+)" \{.*?\bsource\s*=\s*"(.*?)"', text, re.MULTILINE | re.DOTALL):
        found |= {f"module.{name}.{it}" for it in addresses(folder / source)}
    for move in re.findall(r"^moved \{$(.*?)^\}", text, re.MULTILINE | re.DOTALL):
        old, new = (re.sub(r"\[.*?\]", "", arguments(move)[it]) for it in ("from", "to"))
        found |= {old + it.removeprefix(new) for it in found if f"{it}.".startswith(f"{new}.")}
    return found


class Module(unittest.TestCase):
    def test_each_variable_keeps_its_type_and_its_default(self):
        found = inputs()
        for path, released in RELEASED["variables"].items():
            self.assertLessEqual(released.items(), found.get(path, {}).items(), path)

    def test_nothing_new_is_required(self):
        known = RELEASED["variables"]
        required = [path for path, it in inputs().items() if "default" not in it and path.rpartition(".")[0] in ("", *known)]
        self.assertEqual([path for path in required if path not in known], [])

    def test_each_output_stays(self):
        self.assertEqual(set(RELEASED["outputs"]) - set(re.findall(r'^output "(\w+)"', text_of(MODULE), re.MULTILINE)), set())

    def test_each_resource_keeps_its_address_or_is_moved(self):
        self.assertEqual(set(RELEASED["resources"]) - addresses(MODULE), set())
