"""Types the README's quickstart into a shell, in an empty folder, with each install line of the guide.

The repository is a clone of the last commit. Only cargo's target folder is shared with the checkout, to compile less."""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests/manual"))

from marked import marked

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
VERSION = subprocess.check_output([ROOT / "scripts/dev/version"], text=True).strip()
README = (ROOT / "README.md").read_text()
ADDRESS = re.search("export INBOX_REPO=.*", README)[0]
COMMANDS = {"Node": "npx --no-install lambda-inbox", "Python": "python -m lambda_inbox", "Rust": "../clone/scripts/quickstart"}
SAMPLES = {"Node": "index.js", "Python": "index.py", "Rust": "src/main.rs"}
SHOWN_IN = {"Node": "packages/node/README.md", "Python": "packages/python/README.md", "Rust": "README.md"}
IMPORTS = {"Node": "node -e \"require('lambda-inbox/testing')\"", "Python": "python -c 'import lambda_inbox.testing'"}
PYTHON = TARGET / "packages/python/bin/python"
BALANCE = "import os, psycopg; print('balance', *psycopg.connect(os.environ['DATABASE_URL']).execute('TABLE account').fetchone())"


def quickstart(language):
    label = "TypeScript" if language == "Node" else language
    # The test has its own empty folder.
    return re.search(rf'### {label}\n.*?```bash\ncd "\$\(mktemp -d\)"\n(.*?)```', README, re.DOTALL)[1]


def install_lines(what):
    """From git, and from a package."""
    tables = marked("install-from-git") + marked("install-from-packages")
    return re.findall(rf"^\| \[?{what}\b.*`(.*)` \|$", tables, re.MULTILINE)


def with_inboxctl(install):
    """The replacements that turn Rust's quickstart into one that uses an installed inboxctl."""
    return [
        (quickstart("Rust").splitlines()[0], install),
        ('"$quickstart"', "inboxctl"),
        ("cargo run --example migrate", "inboxctl migrate --yes"),
    ]


class Install(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = Path(tempfile.mkdtemp())
        cls.addClassCleanup(shutil.rmtree, cls.folder)
        subprocess.run(["git", "clone", "--quiet", ROOT, cls.folder / "clone"], check=True)
        subprocess.run([ROOT / "scripts/dev/test-packages", "--install"], check=True)
        cls.dist = cls.folder / "dist"
        subprocess.run([ROOT / "scripts/dev/dist", "--dev", "--output", cls.dist], check=True, stdout=subprocess.DEVNULL)

    def books_once(self, language, *replacements):
        typed = quickstart(language)
        for old, new in replacements:
            self.assertIn(old, typed)
            typed = typed.replace(old, new)
        project = Path(tempfile.mkdtemp(prefix="project", dir=self.folder))
        shutil.copytree(self.dist, project / "vendor", copy_function=os.link)
        script = f"""
            cd ../clone
            {ADDRESS}
            cd '{project}'
            trap '{COMMANDS[language]} sandbox --stop' EXIT
            {typed}
            {IMPORTS.get(language, "")}
            cp event.json first.json
            sed 's/m-1/m-2/; s/7/8/' first.json >event.json
            {typed.splitlines()[-1]} || echo "exit code $?"
            '{PYTHON}' -c "{BALANCE}"
        """
        variables = {name: value for name, value in os.environ.items() if name != "DATABASE_URL"} | {
            "CARGO_TARGET_DIR": str(TARGET),
            "CARGO_INSTALL_ROOT": str(project),
            "PATH": f"{project}/bin:{os.environ['PATH']}",
        }
        ran = subprocess.run(["bash", "-ec", script], cwd=project, env=variables, capture_output=True, text=True, check=False)
        said = ran.stdout + ran.stderr
        self.assertEqual(ran.returncode, 0, said)
        self.assertRegex(ran.stdout, r"m-1: processed\nm-1: duplicate skipped\nm-2: failed.*\nexit code 1\nbalance 7 90\n$", said)
        self.assertIn("there is no such account", said)
        self.assertIn((project / "first.json").read_text().strip(), README)
        self.assertIn((project / SAMPLES[language]).read_text(), (ROOT / SHOWN_IN[language]).read_text())

    def test_node_from_git(self):
        self.books_once("Node")

    def test_node_from_a_package(self):
        self.books_once("Node", install_lines("Node"))

    def test_python_from_git(self):
        self.books_once("Python")

    def test_python_from_a_package(self):
        self.books_once("Python", install_lines("Python"))

    def test_node_and_python_with_the_defaults_of_git_for_windows(self):
        settings = """export GIT_CONFIG_PARAMETERS="'core.symlinks=false' 'core.autocrlf=true'"\n"""
        self.books_once("Node", ("npm init", f"{settings}npm init"))
        self.books_once("Python", ("pip install", f"{settings}pip install"))

    def test_rust_from_git(self):
        self.books_once("Rust")

    def test_rust_with_inboxctl_from_git(self):
        self.books_once("Rust", *with_inboxctl(f"{install_lines('inboxctl')[0]} --debug"))

    def test_rust_from_packages_with_inboxctl_from_its_wheel(self):
        _, wheel, _ = install_lines("inboxctl")
        self.books_once(
            "Rust",
            *with_inboxctl(f"python3 -m venv .venv && . .venv/bin/activate && {wheel}"),
            (install_lines("Rust")[0], marked("install-crates")),
        )

    def test_inboxctl_from_its_package_for_npm(self):
        project = Path(tempfile.mkdtemp(prefix="project", dir=self.folder))
        shutil.copytree(self.dist, project / "vendor", copy_function=os.link)
        typed = f"npm init -y && {install_lines('inboxctl')[2]} && npx --no-install inboxctl --version"
        self.assertEqual(subprocess.check_output(typed, shell=True, cwd=project, text=True).splitlines()[-1], f"inboxctl {VERSION}")

    def test_each_crate_and_package_has_both_licenses(self):
        archives = [file for file in self.dist.iterdir() if file.suffix in (".crate", ".gz", ".tgz", ".whl")]
        self.assertEqual(len(archives), 13)
        for file in archives:
            names = subprocess.check_output(["unzip", "-Z1", file] if file.suffix == ".whl" else ["tar", "-tzf", file], text=True)
            self.assertLessEqual({"LICENSE-APACHE", "LICENSE-MIT"}, {Path(name).name for name in names.splitlines()}, file.name)

    def test_each_program_of_the_release_runs(self):
        said = subprocess.check_output([ROOT / "scripts/dev/try-dist", self.dist], text=True)
        self.assertEqual(said.count("works: "), 9, said)
        self.assertEqual(re.findall(r"not tried: (?!.*\.crate$|lambda-inbox-terraform-).*", said, re.MULTILINE), [])


class Pages(unittest.TestCase):
    def test_the_address_is_set_in_one_place_and_no_page_installs_from_a_checkout(self):
        pages = "".join(page.read_text() for page in [*ROOT.glob("docs/*/*.md"), *ROOT.glob("packages/*/README.md")]) + README
        self.assertEqual(pages.count("INBOX_REPO="), 1)
        self.assertEqual(re.findall(r".*(?:install --path|\.\./lambda-inbox/).*", pages), [])

    def test_npm_gets_the_same_package_from_git(self):
        top, package = (json.loads((ROOT / folder / "package.json").read_text()) for folder in (".", "packages/node"))
        for field in "name", "version", "license", "engines", "dependencies":
            self.assertEqual(top.get(field), package.get(field), field)
        for field in "main", "types", "bin":
            self.assertEqual(top[field], f"packages/node/{package[field]}")
        modules = {name: file.replace("./", "./packages/node/") for name, file in package["exports"].items()}
        self.assertEqual(top["exports"], modules | {"./package.json": "./package.json"})
