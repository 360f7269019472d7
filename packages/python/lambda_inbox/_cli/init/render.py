"""Turns the templates into a project's texts. scripts/dev/bundle-init explains the templates."""

from __future__ import annotations

import json
import os
import re
from pathlib import Path
from typing import NamedTuple

from .origin import Origin


class Project(NamedTuple):
    files: dict[str, str]
    # The paths that files of `make dist` get in the project.
    vendor: list[str]
    # The commands to run next.
    next: str


def render(name: str, language: str, tool: str, source: str, store: str, origin: Origin, destination: str) -> Project:
    words = {language, tool, source, f"on-{store}"}
    cargo_config = Path(destination, ".cargo/config.toml")
    if cargo_config.exists() and b"test-stack" not in cargo_config.read_bytes():
        words.add("own-cargo-config")
    if origin.url.startswith("file:"):
        words.add("local-clone")
    if language == "rust" and any(map(_is_workspace, Path(os.path.abspath(destination)).parents)):
        words.add("in-workspace")
    values = {"name": name, "Name": "".join(map(str.capitalize, name.split("-")))}
    return render_templates(("common/", f"{language}/", f"{tool}/"), words, values, origin)


def render_templates(prefixes: tuple[str, ...], words: set[str], values: dict[str, str], origin: Origin) -> Project:
    """Renders the templates whose paths start with one of `prefixes`."""
    templates = json.loads(Path(__file__).with_name("templates.json").read_text("utf-8"))
    words = words | {"dist" if origin.dist else "git", "pinned" if origin.commit else ""}
    values = values | {"url": origin.url, "commit": origin.commit}
    settings = re.findall(r"(?m)^(\w+)=(.*)", _fill(templates["values"], words, values))
    values = dict(settings) | values

    files: dict[str, str] = {}
    for prefix in prefixes:
        for key, template in templates.items():
            if key.startswith(prefix) and (text := _fill(template, words, values)).strip():
                path = key.partition("/")[2]
                files[path] = files.get(path, "") + text
    commands = files.pop("NEXT")
    vendor = [
        value for key, value in settings if key == "vendor" or (key == "vendor_if_present" and Path(origin.dist, Path(value).name).exists())
    ]
    return Project(files, vendor, commands)


def _is_workspace(folder: Path) -> bool:
    manifest = folder / "Cargo.toml"
    return manifest.exists() and b"[workspace]" in manifest.read_bytes()


def _fill(template: str, words: set[str], values: dict[str, str]) -> str:
    conditions: list[bool] = []
    text = ""
    for line in template.splitlines(keepends=True):
        parts = line.split()
        if parts[:1] != ["%%"]:
            text += line if all(conditions) else ""
        elif parts[1] == "if":
            conditions.append(not words.isdisjoint(parts[2:]))
        elif parts[1] == "else":
            conditions[-1] = not conditions[-1]
        else:
            conditions.pop()
    return re.sub(r"@@(\w+)@@", lambda match: values[match[1]], text)
