"""The command `init` of all three programs. tests/deploy runs what it writes."""

import json
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
import unittest
from pathlib import Path
from urllib.parse import unquote, urlsplit

from support import ROOT
from support.commands import INBOXCTL, command
from support.commands import program as run_program

PROGRAMS = ["node", "python", "inboxctl"]
URL = "https://127.0.0.1/inbox.git"
VERSION = json.loads((ROOT / "package.json").read_text())["version"]
TARBALL, WHEEL = f"lambda-inbox-{VERSION}.tgz", f"lambda_inbox-{VERSION}-py3-none-any.whl"
CRATES = [f"lambda-inbox{part}-{VERSION}.crate" for part in ("", "-connect", "-functions", "-store", "-testkit")]
MODULE = f"lambda-inbox-terraform-{VERSION}.tar.gz"


def contents(folder):
    return {str(path.relative_to(folder)): path.is_file() and path.read_bytes() for path in folder.rglob("*")}


class Case(unittest.TestCase):
    def setUp(self):
        self.root = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.root)

    def folder(self):
        folder = Path(tempfile.mkdtemp(dir=self.root), "My Payments")
        folder.mkdir()
        return folder

    def dist(self):
        """A folder like that of `make dist`. tests/deploy takes the real one."""
        dist = self.folder()
        for name in TARBALL, WHEEL:
            (dist / name).write_bytes(b"\xff" + name.encode())
        for name in *CRATES, MODULE:
            with tarfile.open(dist / name, "w:gz") as archive:
                archive.add(ROOT / "LICENSE-MIT", f"{name.removesuffix('.crate').removesuffix('.tar.gz')}/LICENSE")
        return dist

    def init(self, program, folder, *arguments, code=0, **variables):
        ran = command(program, "init", *arguments, cwd=folder, **variables)
        self.assertEqual(ran.returncode, code, f"{program}: {ran.stderr}")
        return ran


class EachProgram(Case):
    def test_the_bundle_has_todays_templates(self):
        subprocess.run([ROOT / "scripts/dev/bundle-init", "--check"], check=True)

    def test_python_functions_load_whatever_the_scripts_encoding_and_the_migration_names_it(self):
        folder = self.folder()
        self.init("python", folder, "--from", URL)
        for encoding in "utf-16", "cp1252":
            (folder / "src/schema.sql").write_text("SELECT 'Málaga'", encoding)
            code = "import operations; print('loaded'); operations.migrate({}, None)"
            ran = run_program("psycopg", [sys.executable, "-Bc", code], cwd=folder / "src")
            self.assertEqual(ran.stdout, "loaded\n", ran.stderr)
            self.assertIn("save the file as UTF-8", ran.stderr)

    def test_a_clone_may_be_in_a_folder_with_any_name(self):
        clone = self.root / "Büro's [50%] (alt) #2 @home"
        (clone / ".git").mkdir(parents=True)
        for program in PROGRAMS:
            self.init(program, folder := self.folder(), "--language", "typescript", "--from", str(clone))
            url = urlsplit(json.loads((folder / "package.json").read_text())["dependencies"]["lambda-inbox"])
            self.assertEqual((url.scheme, unquote(url.path)), ("git+file", str(clone.resolve())), program)

    def test_a_file_url_may_have_unencoded_characters(self):
        for program in PROGRAMS:
            self.init(program, folder := self.folder(), "--language", "typescript", "--from", "file:///home/zoë/inbox%20(old)#1a2b")
            self.assertIn("file:///home/zo%C3%AB/inbox%20%28old%29#1a2b", (folder / "package.json").read_text())

    def test_the_user_of_an_ssh_url_cannot_break_a_manifest(self):
        for program in PROGRAMS:
            ran = self.init(program, self.folder(), "--from", 'ssh://me"x@127.0.0.1/inbox.git', code=3)
            self.assertIn("the user in an SSH URL", ran.stderr)

    def test_all_write_the_same_bytes_and_name_the_next_commands(self):
        dist = str(self.dist())
        for language, tool, source, store, place in [
            ("typescript", "sam", "kafka", "postgres", f"{URL}#0a1b"),
            ("python", "cdk", "dynamodb", "postgres", dist),
            ("rust", "terraform", "fifo", "postgres", dist),
            ("python", "terraform", "sqs", "postgres", URL),
            ("rust", "sam", "fifo", "dynamodb", dist),
        ]:
            with self.subTest(language=language, tool=tool):
                results = []
                for program in PROGRAMS:
                    folder = self.folder()
                    options = ["--language", language, "--tool", tool, "--source", source, "--store", store]
                    ran = self.init(program, folder, *options, "--from", place)
                    results.append((ran.stdout, contents(folder)))
                self.assertEqual(results[1:], 2 * results[:1])
                printed, files = results[0]
                printed, last_step, _ = printed.partition("\nThen prove the deployment with `inboxctl verify`.")
                self.assertEqual(bool(last_step), source in ("sqs", "fifo"))
                self.assertRegex(printed, r'(?s)^Wrote the consumer "my-payments".*deploy it:\n(  \S[^\n]*\n){3}$')
                self.assertEqual([path for path, text in files.items() if text and (b"@@" in text or b"%%" in text)], [])
                self.assertEqual(any(path.startswith("vendor/") for path in files), place == dist)
                self.assertEqual(any(b"Postgres" in text for text in files.values() if text), store == "postgres")

    def test_no_password_is_copied_or_printed(self):
        for program in PROGRAMS:
            for given, taken in [
                ("git+https://ann:s3cr@t@127.0.0.1/inbox.git?token=s3cr#0a1b", f"{URL}@0a1b"),
                ("ssh://git:s3cr@127.0.0.1/inbox.git", "ssh://git@127.0.0.1/inbox.git"),
                ("git@127.0.0.1:inbox.git", "ssh://git@127.0.0.1/inbox.git"),
                ("https://ann:s3cr/t@127.0.0.1/inbox.git", None),
            ]:
                with self.subTest(program=program, given=given):
                    folder = self.folder()
                    ran = self.init(program, folder, "--language", "python", code=0 if taken else 3, INBOX_REPO=given)
                    self.assertNotIn("s3cr", f"{ran.stdout}{ran.stderr}{contents(folder)}")
                    if taken:
                        self.assertIn(f"git+{taken}#subdirectory", (folder / "src/requirements.txt").read_text())

    def test_a_refusal_names_the_fix_and_changes_nothing(self):
        folder, damaged = self.folder(), self.dist()
        (folder / "README.md").write_text("mine")
        (damaged / CRATES[-1]).write_text("no archive")
        for program in PROGRAMS:
            for arguments, code, fix in [
                (["--from", URL], 3, "the folder has README.md: name a new folder"),
                (["new"], 3, "or export either as INBOX_REPO"),
                (["new", "--from", "."], 3, "give --from a folder with the files of `make dist`"),
                (["new/deep", "--language", "rust", "--from", damaged], 3, "tar"),
                (["new", "--tool", "cdk", "--source", "kafka"], 2, "give --tool sam"),
                (["new", "--store", "dynamodb", "--source", "kinesis"], 2, "only SQS, not --source kinesis: give"),
                (["2027"], 2, "give --name"),
                (["--name", "lambda-inbox"], 2, "not be lambda-inbox"),
            ]:
                with self.subTest(program=program, arguments=arguments):
                    self.assertIn(fix, self.init(program, folder, *arguments, code=code).stderr)
                    self.assertEqual(contents(folder), {"README.md": b"mine"})

    def test_a_project_with_a_stack_test_gets_the_localstack_wheel(self):
        dist, wheel = self.dist(), f"lambda_inbox_localstack-{VERSION}-py3-none-any.whl"
        (dist / wheel).write_text("wheel")
        for program in PROGRAMS:
            for option in "--source=fifo", "--source=kafka", "--tool=cdk", "--store=dynamodb":
                printed = self.init(program, folder := self.folder(), option, "--from", dist).stdout
                found = [(folder / "vendor" / wheel).exists(), (folder / "localstack.sh").exists(), "LocalStack" in printed]
                self.assertEqual(found, 3 * [option == "--source=fifo"], (program, option))

    def test_a_folder_keeps_its_own_cargo_configuration(self):
        for program in PROGRAMS:
            config = (folder := self.folder()) / ".cargo/config.toml"
            config.parent.mkdir()
            config.write_text("[net]")
            printed = self.init(program, folder, "--language", "rust", "--from", URL).stdout
            self.assertIn("run: sh localstack.sh cargo test --test stack", printed)
            self.assertEqual(config.read_text(), "[net]")

    def test_the_stack_test_is_printed_before_the_deployment(self):
        for program in PROGRAMS:
            self.assertRegex(self.init(program, self.folder(), "--from", URL).stdout, "(?s)on LocalStack.*sam deploy")

    def test_the_json_starts_with_the_three_commands_and_ends_with_the_stack_test(self):
        (self.root / "Cargo.toml").write_text("[workspace]\n")
        commands = r"\A.* install.*\nDATABASE_URL=.*\n.* && sam deploy --guided"
        for language in "rust", "typescript", "python":
            for source, notes in ("kinesis", ""), ("sqs", r"\n\nThen prove(.*\n)+\nTo test the whole stack.*"):
                ran = self.init("inboxctl", self.folder(), "--json", "--language", language, "--source", source, "--from", str(ROOT))
                self.assertRegex("\n".join(json.loads(ran.stdout)["next"]), rf"{commands}{notes}\Z")

    def test_only_a_workflow_that_needs_a_local_clone_gets_a_warning(self):
        for program in PROGRAMS:
            for place, tool, warnings in (str(ROOT), "sam", 1), (str(ROOT), "cdk", 0), (URL, "sam", 0), (self.dist(), "sam", 0):
                printed = self.init(program, self.folder(), "--tool", tool, "--from", place).stdout
                self.assertEqual(printed.count("GitHub can't reach"), warnings, (program, place, tool))

    def test_only_a_project_in_a_cargo_workspace_is_told_to_move_its_patches(self):
        for program in PROGRAMS:
            workspace = self.folder()
            (workspace / "Cargo.toml").write_text("[workspace]\n")
            for path, is_inside in ("services/billing", True), ("../billing", False):
                printed = self.init(program, workspace, path, "--language", "rust", "--from", self.dist()).stdout
                self.assertEqual("move [patch.crates-io]" in printed, is_inside, (program, path))
                self.assertEqual("[profile.release]\n" in (workspace / path / "Cargo.toml").read_text(), not is_inside)

    def test_the_localstack_wheel_is_optional(self):
        for program in PROGRAMS:
            self.init(program, self.folder(), "--from", self.dist())

    def test_the_packages_refuse_a_file_as_the_folder(self):
        folder = self.folder()
        (folder / "notes").write_text("mine")
        for program in "node", "python":
            for path in "notes", "notes/new":
                self.assertIn("notes is a file: name a new folder", self.init(program, folder, path, "--from", URL, code=3).stderr)
        self.assertEqual(contents(folder), {"notes": b"mine"})

    def test_the_packages_answer_a_wrong_argument_in_two_lines(self):
        for program in "node", "python":
            self.assertRegex(self.init(program, self.root, "--tool", "pulumi", code=2).stderr, r"^error: .*terraform.*\n.*--help`.\n$")


class Installed(Case):
    """Each program reads what its installer has noted. tests/deploy runs the real installers."""

    def run_in(self, folder, *arguments, **variables):
        variables |= {"PATH": os.environ["PATH"], "INBOX_REPO": "https://127.0.0.1/another.git"}
        subprocess.run(arguments, cwd=folder, env=variables, stdout=subprocess.DEVNULL, timeout=60, check=True)

    def test_node_takes_the_file_that_npm_has_installed_and_adds_to_the_package_json(self):
        folder, installed = self.folder(), f"file:{self.dist() / TARBALL}"
        shutil.copytree(ROOT / "packages/node", folder / "node_modules/lambda-inbox")
        (folder / "node_modules/.package-lock.json").write_text(json.dumps({"packages": {"node_modules/lambda-inbox": {"resolved": installed}}}))
        scripts = {"test": 'echo "Error: no test specified" && exit 1', "lint": "eslint"}
        theirs = {"name": "mine", "scripts": scripts, "dependencies": {"lambda-inbox": installed, "pg": "8.0.0"}}
        (folder / "package.json").write_text(json.dumps(theirs))

        self.run_in(folder, "node", "node_modules/lambda-inbox/cli/main.js", "init")

        merged = json.loads((folder / "package.json").read_text())
        self.assertEqual((merged["name"], merged["scripts"]["lint"], merged["dependencies"]["pg"]), ("mine", "eslint", "8.0.0"))
        self.assertIn("vitest", merged["scripts"]["test"])
        self.assertEqual(merged["dependencies"]["lambda-inbox"], f"file:vendor/{TARBALL}")
        self.assertTrue((folder / "vendor" / TARBALL).exists())

    def test_node_replaces_no_script_of_the_user(self):
        folder = self.folder()
        (folder / "package.json").write_text('{"scripts": {"build": "make"}}')
        self.assertIn('has a script "build"', self.init("node", folder, "--from", URL, code=3).stderr)
        self.assertEqual(contents(folder), {"package.json": b'{"scripts": {"build": "make"}}'})

    def test_python_takes_the_commit_that_pip_has_installed(self):
        folder, site = self.folder(), self.folder()
        shutil.copytree(ROOT / "packages/python/lambda_inbox", site / "lambda_inbox")
        note = site / f"lambda_inbox-{VERSION}.dist-info/direct_url.json"
        note.parent.mkdir()
        note.write_text(json.dumps({"url": URL, "vcs_info": {"vcs": "git", "commit_id": "0a1b"}}))
        self.run_in(folder, sys.executable, "-m", "lambda_inbox", "init", PYTHONPATH=site)
        self.assertIn(f"git+{URL}@0a1b#", (folder / "src/requirements.txt").read_text())

    def test_inboxctl_takes_the_commit_that_cargo_has_installed(self):
        folder, home = self.folder(), self.folder()
        (home / "bin").mkdir()
        shutil.copy(INBOXCTL, home / "bin")
        (home / ".crates.toml").write_text(f'[v1]\n"inboxctl {VERSION} (git+{URL}?branch=main#0a1b)" = ["inboxctl"]\n')
        self.run_in(folder, home / "bin/inboxctl", "init")
        self.assertIn(f'git = "{URL}", rev = "0a1b"', (folder / "Cargo.toml").read_text())
