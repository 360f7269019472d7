"""No files of a package import each other in a circle. Imports of types and those inside functions count too."""

import ast
import graphlib
import pathlib
import re
import unittest

PACKAGES = pathlib.Path(__file__).resolve().parents[1]


def node_imports(path):
    """An import of types from index.js reads index.d.ts, which imports nothing of ours."""
    text = re.sub(r"(@import .*|typeof import\(')\./index\.js'", "", path.read_text())
    names = re.findall(r"""(?:require\(|import\(|from )['"](\.[^'"]*)['"]""", text)
    files = ((path.parent / name).resolve() for name in names)
    return {file / "index.js" if file.is_dir() else file.with_suffix(".js") for file in files}


def python_imports(path):
    found = set()
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, (ast.Import, ast.ImportFrom)):
            start = path.parents[node.level - 1] if getattr(node, "level", 0) else PACKAGES / "python"
            module = start.joinpath(*(getattr(node, "module", None) or "").split("."))
            for name in (module.joinpath(*alias.name.split(".")) for alias in node.names):
                files = [name.with_suffix(".py"), name / "__init__.py", module / "__init__.py", module.with_suffix(".py")]
                found.update([file for file in files if file.exists()][:1])
    return found


class Imports(unittest.TestCase):
    def test_no_circle(self):
        for pattern, imports in ("node/**/*.js", node_imports), ("python/lambda_inbox/**/*.py", python_imports):
            with self.subTest(pattern):
                graph = {path: imports(path) for path in PACKAGES.glob(pattern) if "node_modules" not in path.parts}
                self.assertTrue(any(graph.values()))
                graphlib.TopologicalSorter(graph).prepare()


if __name__ == "__main__":
    unittest.main()
