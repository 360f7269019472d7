"""Holds the packages to the plan in docs/ARCHITECTURE.md. It reads their source, and needs nothing installed."""

import os
import re
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
NODE, PYTHON = ROOT / "packages/node", ROOT / "packages/python/lambda_inbox"
CORES = NODE / "core", PYTHON / "_core"
SOURCES = {file: file.read_text("utf-8") for file in [*NODE.rglob("*.js"), *PYTHON.rglob("*.py")] if "node_modules" not in file.parts}

PLAN = (ROOT / "docs/ARCHITECTURE.md").read_text("utf-8").partition("`packages/node/core` and")[2].split("```")[1]
FOLDERS = re.findall(r"(?m)^  (\w+)", PLAN)


def name_of(file):
    """The same in both packages, such as postgres/look_up."""
    top = next(it for it in (*CORES, NODE, PYTHON) if file.is_relative_to(it))
    return file.relative_to(top).with_suffix("").as_posix().replace("-", "_")


def imports_of(file):
    paths = re.findall(r"require\('(\.[^']*)'\)", SOURCES[file])
    paths += ["../" * len(dots) + name.replace(".", "/") for dots, name in re.findall(r"from \.(\.*)(\w[\w.]*) import", SOURCES[file])]
    return [Path(os.path.normpath(file.parent / it)) for it in paths]


def files_with(pattern):
    return {name_of(file) for file, text in SOURCES.items() if re.search(pattern, text)}


class Folders(unittest.TestCase):
    def test_both_packages_have_the_folders_of_the_plan(self):
        for core in CORES:
            found = {name_of(it).split("/")[0] for it in SOURCES if it.is_relative_to(core)}
            self.assertEqual(found - {"__init__"}, set(FOLDERS))

    def test_a_folder_uses_only_those_below_it_and_no_engine_uses_another(self):
        rank = {name: place for place, name in enumerate(FOLDERS)}
        pairs = {(file, name_of(file).split("/")[0], name_of(it).split("/")[0]) for file in SOURCES for it in imports_of(file)}
        self.assertEqual({used for _, _, used in pairs} & set(FOLDERS), set(FOLDERS))
        for file, user, used in pairs:
            self.assertLessEqual(rank.get(user, -1), rank.get(used, -1), f"{file} imports from {used}")
            self.assertFalse(user != used and {user, used} <= {"postgres", "redis", "dynamodb"}, f"{file} imports from {used}")


class Owners(unittest.TestCase):
    def test_one_file_names_the_outcome(self):
        self.assertEqual(files_with(r"\boutcome: '|(?<!class )\bVerdict\("), {"outcome/verdict"})

    def test_one_file_installs_the_patches(self):
        """Kysely's file wraps the executor of one transaction, and the test helper patches only a test's process."""
        in_node = files_with(r"\bwrap\b.* = require\(|\.on\('(?!error|data|end)|\.onnotice = ")
        self.assertEqual(in_node, {"clients/patches", "clients/orms/kysely", "testing/second_commit"})
        self.assertEqual(
            files_with(r"set_task_factory|gc\.callbacks|vars\(warnings\)|Thread\.start\b.* = |execute_wrappers"), {"ground/patches"}
        )

    def test_only_its_own_methods_write_a_state(self):
        """In Node, its fields are private."""
        self.assertEqual(files_with(r"\.(is_done|can_run|is_mismatch|is_postponed)\b[\w., ]* [|&]?= |state\.attempt = "), {"record/state"})

    def test_only_parking_writes_what_its_table_knows(self):
        writers = files_with(r"(?<!this)\.parking (\?\?)?= |\b(parking|parking_?[oO]f\(\w+\))\.\w+ = ")
        self.assertEqual({it.rpartition("/")[0] for it in writers}, {"streams/parking"})
