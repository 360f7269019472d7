"""The last commit, cloned as Git for Windows does by default: without symbolic links, and with CRLF.

tests/install also runs the quickstart with these settings, on a database."""

import os
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
WINDOWS = {"GIT_CONFIG_PARAMETERS": "'core.symlinks=false' 'core.autocrlf=true'"}
LINUX = {"GIT_CONFIG_PARAMETERS": "'core.symlinks=true' 'core.autocrlf=false'"}


def run(*command, cwd=None, **variables):
    return subprocess.check_output(command, cwd=cwd, env=os.environ | variables)


def contents(folder):
    files = (path for path in folder.rglob("*") if path.is_file() and ".git" not in path.parts)
    return {str(path.relative_to(folder)): path.read_bytes() for path in files}


def differences(one, other):
    return {name for name, _ in contents(one).items() ^ contents(other).items()}


class GitForWindows(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = Path(tempfile.mkdtemp())
        cls.addClassCleanup(shutil.rmtree, cls.folder)
        cls.linux, cls.windows = cls.folder / "linux", cls.folder / "windows"
        # A commit without parents. The checkout may be shallow, and pip's partial clone of a shallow repository never ends.
        origin = cls.folder / "origin"
        run("git", "init", "--quiet", origin)
        subprocess.run(["tar", "-xf", "-"], cwd=origin, input=run("git", "archive", "HEAD", cwd=ROOT, **LINUX), check=True)
        run("git", "add", "--force", ".", cwd=origin, **LINUX)
        author = ("-c", "user.name=Test", "-c", "user.email=test@example.com")
        run("git", *author, "commit", "--quiet", "--no-gpg-sign", "--message=All files", cwd=origin)
        for clone, settings in (cls.linux, LINUX), (cls.windows, WINDOWS):
            run("git", "clone", "--quiet", origin, clone, **settings)

    def works_as_on_linux(self, *program):
        on_linux = ("node", self.linux / "packages/node/cli/main.js")
        for line in "--version", "migrate --print", "migrate --print-statement":
            self.assertTrue(run(*program, *line.split()) == run(*on_linux, *line.split()), line)
        made, expected = (Path(tempfile.mkdtemp(dir=self.folder)) for _ in range(2))
        init = ("init", "--name", "payments", "--language", "python", "--from", self.linux)
        run(*program, *init, cwd=made)
        run(*on_linux, *init, cwd=expected)
        self.assertIn("src/handler.py", contents(made))
        self.assertEqual(differences(made, expected), set())
        run(*program, "sandbox", "--stop", cwd=made)

    def test_each_file_has_the_same_bytes_so_inboxctl_embeds_the_same(self):
        self.assertEqual(differences(self.linux, self.windows), set())

    def test_npm_installs_a_package_that_works(self):
        project = self.folder / "npm"
        options = ("--allow-git=all", "--no-audit", "--loglevel=error", "--cache", project / "cache", "--prefix", project)
        run("npm", "install", *options, f"git+{self.windows.as_uri()}", **WINDOWS)
        package = project / "node_modules/lambda-inbox"
        self.assertEqual(differences(package / "packages/node", self.linux / "packages/node"), set())
        self.assertEqual(len(list(package.glob("LICENSE-*"))), 2)
        self.works_as_on_linux(project / "node_modules/.bin/lambda-inbox")

    def test_pip_installs_a_package_that_works(self):
        packages = self.folder / "pip"
        url = f"git+{self.windows.as_uri()}#subdirectory=packages/python"
        run(sys.executable, "-m", "pip", "install", "-qq", "--no-compile", "--target", packages, url, **WINDOWS)
        self.assertEqual(differences(packages / "lambda_inbox", self.linux / "packages/python/lambda_inbox"), set())
        self.assertEqual(len(list(packages.glob("lambda_inbox-*/licenses/LICENSE-*"))), 2)
        self.works_as_on_linux("env", f"PYTHONPATH={packages}", sys.executable, "-m", "lambda_inbox")
