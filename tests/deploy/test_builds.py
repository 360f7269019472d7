"""Types the build commands that `init` prints. They build for arm64, so the other tests cannot deploy their results."""

import os
import subprocess
import unittest
from pathlib import Path

from project import IS_ARM, ROOT, TARGET, Project

ELF_MACHINE_ARM64 = 183


def machine_of(program: Path) -> int:
    return int.from_bytes(program.read_bytes()[18:20], "little")


class Builds(unittest.TestCase):
    def build(self, project: Project):
        project.init("sam", "sqs")
        project.install()
        project.run(project.next[2].removesuffix(" && sam deploy --guided"))

    def test_python_is_built_for_the_templates_runtime(self):
        project = Project("python", "git", self.addCleanup)
        self.build(project)
        template = (project.folder / "template.yaml").read_text()
        self.assertIn("Runtime: &Runtime python3.13", template)
        self.assertIn("Architectures: [&Architecture arm64]", template)
        modules = {(it.suffixes[0], machine_of(it)) for it in project.folder.glob("dist/**/*.cpython-*.so")}
        self.assertEqual(modules, {(".cpython-313-aarch64-linux-gnu", ELF_MACHINE_ARM64)})

    @unittest.skipIf(IS_ARM, "the toolchain is for x86-64")
    def test_the_release_build_of_rust_has_each_function(self):
        # With the user's own toolchain, Cargo Lambda would ask rustup to add a target.
        subprocess.run([ROOT / "scripts/dev/arm64", "--install"], check=True)
        project = Project("rust", "git", self.addCleanup)
        del project.variables["CARGO_BUILD_TARGET"], project.variables["CARGO_LAMBDA_COMPILER"]
        without_rustup = [it for it in project.variables["PATH"].split(os.pathsep) if not it.endswith(".cargo/bin")]
        project.variables["PATH"] = os.pathsep.join([str(TARGET / "arm64/toolchain/bin"), *without_rustup])
        # conda-forge's cross-compiler is a patch release below our minimum, and Cargo Lambda doesn't pass on --ignore-rust-version.
        project.variables["RUSTC_OVERRIDE_VERSION_STRING"] = "1.94.1"
        project.run("rm -rf target/lambda")
        self.build(project)
        built = {it.parent.name: machine_of(it) for it in project.folder.glob("target/lambda/*/bootstrap")}
        self.assertEqual(built, dict.fromkeys([project.name, "inbox_functions"], ELF_MACHINE_ARM64))
