"""Types each tool's Rust build where Cargo's target folder is outside the project.

The package has the generated project's binaries and profile, but no dependencies, because those take minutes to compile."""

import itertools
import os
import re
import subprocess
import tempfile
import unittest
import zipfile
from pathlib import Path

from project import IS_ARM, ROOT, TARGET

# The files that contain the build command, and the paths of the functions.
FILES = {"sam": ("README.md", "[ti]*.yaml"), "cdk": ("cdk.json", "app.ts"), "terraform": ("README.md", "main.tf")}
MAIN = 'fn main() { const { assert!(cfg!(panic = "unwind")) } }'


@unittest.skipIf(IS_ARM, "the toolchain is for x86-64")
class Workspace(unittest.TestCase):
    def test_the_functions_are_where_the_deployment_looks_and_their_panics_unwind(self):
        subprocess.run([ROOT / "scripts/tool", "sam-python", "-c", ""], check=True)
        # With the user's own toolchain, Cargo Lambda would ask rustup to add a target.
        subprocess.run([ROOT / "scripts/dev/arm64", "--install"], check=True)
        for tool, is_member in itertools.product(FILES, (True, False)):
            with self.subTest(tool=tool, is_member=is_member), tempfile.TemporaryDirectory() as root:
                self.builds(Path(root), tool, is_member)

    def builds(self, root: Path, tool: str, is_member: bool):
        without_rustup = [it for it in os.environ["PATH"].split(os.pathsep) if not it.endswith(".cargo/bin")]
        folders = os.pathsep.join([f"{TARGET}/arm64/toolchain/bin", f"{TARGET}/tools/sam/bin", *without_rustup])
        variables = os.environ | {"PATH": folders, "CARGO_TARGET_DIR": str(root / "elsewhere"), "RUSTUP_DIST_SERVER": "http://127.0.0.1:9"}
        if is_member:
            (root / "Cargo.toml").write_text('[workspace]\nresolver = "3"\nmembers = ["package"]\n')
            del variables["CARGO_TARGET_DIR"]
        generated, package = root / "ledger", root / "package"
        subprocess.check_output([ROOT / "scripts/quickstart", "init", generated, "--tool", tool])
        (package / "src/bin").mkdir(parents=True)
        for source in generated.glob("src/**/*.rs"):
            (package / source.relative_to(generated)).write_text(MAIN)
        sections = re.findall(r"(?m)^\[(?:package|profile\.release)\]\n(?:.+\n)+", (generated / "Cargo.toml").read_text())
        (package / "Cargo.toml").write_text("".join(sections))

        commands, deployment = ("".join(file.read_text() for file in generated.glob(pattern)) for pattern in FILES[tool])
        build = re.search(r'cargo lambda build[^&"\n]*', commands)[0]
        ran = subprocess.run(build.split(), cwd=package, env=variables, capture_output=True, text=True, check=False)
        self.assertEqual(ran.returncode, 0, ran.stderr)

        paths = [package / path for path in re.findall(r"target/lambda/[\w/.]+", deployment)]
        self.assertTrue(paths)
        for path in paths:
            self.assertTrue(zipfile.is_zipfile(path) or (path / "bootstrap").is_file(), path)
