"""scripts/dev/circles, on small repositories."""

import pathlib
import subprocess
import tempfile
import unittest

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / "scripts/dev/circles"
LIB = {"src/lib.rs": "mod a;\nmod b;\npub use a::A;\n"}
A_USES_B = {**LIB, "src/a.rs": "use crate::b::B;\n"}

CIRCLES = {
    "a use": {**A_USES_B, "src/b.rs": "use crate::a::A;"},
    "nested braces": {**A_USES_B, "src/b.rs": "use crate::{\n    b::{self},\n    a::{A as Other, C},\n};"},
    "a path in code": {**A_USES_B, "src/b.rs": "fn f() { super::a::g() }"},
    "a name that the root exports": {**A_USES_B, "src/b.rs": "use crate::A;"},
    "code behind the unit tests": {**A_USES_B, "src/b.rs": "#[cfg(test)]\nmod tests {\n}\nuse crate::A;"},
    "code behind a URL": {**A_USES_B, "src/b.rs": 'fn f() { g("https://x", crate::A) }'},
    "three modules": {
        "src/main.rs": "mod a;\nmod b;\nmod c;", "src/a.rs": "use crate::b;", "src/b.rs": "use crate::c;", "src/c.rs": "use crate::a;",
    },
    "two files of one folder": {**LIB, "src/a/mod.rs": "mod x;\nmod y;", "src/a/x.rs": "use super::y::Y;", "src/a/y.rs": "use super::x::X;"},
    "two folders, through different files": {
        **LIB, "src/a.rs": "mod x;\nuse crate::b::B;", "src/a/x.rs": "", "src/b/mod.rs": "mod y;", "src/b/y.rs": "use crate::a::x::X;",
    },
    "Python, within a function": {"p/__init__.py": "", "p/a.py": "from . import b", "p/b.py": "def f():\n    from .a import A"},
    "JavaScript": {"p/a.js": "require('./b');", "p/b.js": "import { a } from './a.js';"},
}

NO_CIRCLES = {
    "one direction": {**A_USES_B, "src/b.rs": "use std::fmt;"},
    "comments and texts": {**A_USES_B, "src/b.rs": '/// See [`crate::A`].\nconst S: &str = "crate::a::A";'},
    "unit tests": {**A_USES_B, "src/b.rs": "#[cfg(test)]\nmod tests {\n    use crate::A;\n}\n"},
    "a module and its submodule": {**LIB, "src/a/mod.rs": "mod x;\nuse self::x::X;", "src/a/x.rs": "use super::A;"},
    "Python": {"p/__init__.py": "from .a import A", "p/a.py": "from .b import B", "p/b.py": "import json"},
}

MAIN_CRATE = {
    "lib.rs": "mod batch;\nmod bulk;\nmod router;\nmod streams;\nmod verify;\npub use bulk::BulkHandler;",
    "batch.rs": "",
    "bulk.rs": "",
    "router.rs": "use crate::{batch::Batch, bulk::BulkEngine, streams::parking::Row, verify};",
    "streams/mod.rs": "mod parking;\nuse crate::bulk::BulkEngine;",
    "streams/parking.rs": "",
    "verify.rs": "",
}


def main_crate(batch):
    return {f"crates/lambda-inbox/src/{name}": text for name, text in {**MAIN_CRATE, "batch.rs": batch}.items()}


def check(files):
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(["git", "init", "--quiet", folder], check=True)
        for name, text in files.items():
            pathlib.Path(folder, name).parent.mkdir(parents=True, exist_ok=True)
            pathlib.Path(folder, name).write_text(text)
        return subprocess.run([SCRIPT, folder], capture_output=True, text=True, check=False)


class Circles(unittest.TestCase):
    def test_a_circle_fails_and_its_imports_are_named(self):
        for name, files in CIRCLES.items():
            with self.subTest(name):
                result = check(files)
                self.assertEqual(result.returncode, 1)
                self.assertRegex(result.stderr, r"^a circle:\n(  \S+ imports \S+\n){2,}Move ")

    def test_what_only_looks_like_one_passes(self):
        for name, files in NO_CIRCLES.items():
            with self.subTest(name):
                result = check(files)
                self.assertEqual((result.returncode, result.stderr), (0, ""))


class Border(unittest.TestCase):
    def test_the_core_must_not_import_an_extra(self):
        for code, imported in [
            ("use crate::streams::parking::Row;", "streams/parking.rs"),
            ("use crate::BulkHandler;", "bulk.rs"),
            ("fn f() { crate::verify::respond() }", "verify.rs"),
        ]:
            with self.subTest(code):
                result = check(main_crate(batch=code))
                self.assertEqual(result.returncode, 1)
                self.assertRegex(result.stderr, rf"^the core imports an extra: \S+/batch.rs imports \S+/{imported}\nAttach ")

    def test_the_router_and_other_extras_may_import_an_extra(self):
        result = check(main_crate(batch=""))
        self.assertEqual((result.returncode, result.stderr), (0, ""))

    def test_in_a_package_the_router_may_import_an_extra_but_the_core_must_not(self):
        for root, extension, code in [
            ("packages/node/core", "js", "const load = () => require('./{}/part');"),
            ("packages/python/lambda_inbox/_core", "py", "def load():\n    from .{}.part import Part"),
            ("packages/python/lambda_inbox/_core", "py", "from lambda_inbox._core.{} import part"),
        ]:
            for extra in "streams", "bulk", "verify":
                with self.subTest(root=root, extra=extra):
                    router, service, part = (f"{root}/{name}.{extension}" for name in ("router", "service", f"{extra}/part"))
                    self.assertEqual(check({part: "", router: code.format(extra)}).returncode, 0)
                    result = check({part: "", service: code.format(extra)})
                    self.assertEqual(result.returncode, 1)
                    self.assertIn(f"the core imports an extra: {service} imports {part}\n", result.stderr)


if __name__ == "__main__":
    unittest.main()
