"""A user's folder, with the shell and the database that belong to it."""

import atexit
import functools
import json
import os
import pathlib
import platform
import re
import secrets
import shutil
import subprocess
import sys
import tempfile
import urllib.parse

import boto3
import psycopg

ROOT = pathlib.Path(__file__).resolve().parents[2]
TARGET = pathlib.Path(os.environ.get("CARGO_TARGET_DIR") or ROOT / "target").resolve()
IS_ARM = platform.machine() in ("aarch64", "arm64")
# How a user gets `init`. What it installs stays outside of the project, which must bring its own dependencies.
INSTALL = {
    ("typescript", "git"): 'npm install --allow-git=all --prefix "$TOOLS" "git+$INBOX_REPO"',
    ("typescript", "packages"): 'npm install --prefix "$TOOLS" "$DIST"/lambda-inbox-[0-9]*.tgz',
    ("python", "git"): 'python3 -m venv "$TOOLS" && "$TOOLS/bin/pip" install "git+$INBOX_REPO#subdirectory=packages/python"',
    ("python", "packages"): 'python3 -m venv "$TOOLS" && "$TOOLS/bin/pip" install "$DIST"/lambda_inbox-*.whl',
}

if not os.environ.get("AWS_ENDPOINT_URL", "").startswith("http://127.0.0.1:"):
    sys.exit("These tests need an emulator on 127.0.0.1. Run them with `make test-deploy`.")


@functools.cache
def aws(service: str):
    # Threads may share a client, but not a session.
    return boto3.Session().client(service)


@functools.cache
def scratch() -> pathlib.Path:
    folder = pathlib.Path(tempfile.mkdtemp(prefix="lambda-inbox-deploy-"))
    if not os.environ.get("KEEP"):
        atexit.register(shutil.rmtree, folder)
    return folder


@functools.cache
def repository() -> str:
    """The URL of a bare clone of the last commit."""
    subprocess.run(["git", "clone", "--quiet", "--bare", ROOT, scratch() / "lambda-inbox.git"], check=True)
    return (scratch() / "lambda-inbox.git").as_uri()


@functools.cache
def packages(part: str) -> str:
    """A folder with this part of `make dist`."""
    subprocess.run([ROOT / "scripts/dev/dist", "--output", scratch() / "dist", part], check=True, stdout=subprocess.DEVNULL)
    return str(scratch() / "dist")


class Database:
    """An empty database. As on RDS, its owner is no superuser, and the secret has only the owner's name and password."""

    def __init__(self, name: str, at_the_end):
        self.name, self.password = name.replace("-", "_"), secrets.token_hex(12)
        server = urllib.parse.urlsplit(os.environ["DATABASE_URL"])
        self.host, self.port = server.hostname, server.port or 5432
        self.url = f"postgres://{self.name}:{self.password}@{self.host}:{self.port}/{self.name}?sslmode=disable"
        self._administer(f"CREATE ROLE {self.name} LOGIN CREATEROLE PASSWORD '{self.password}'")
        at_the_end(self._administer, f"DROP ROLE {self.name}")
        self._administer(f"CREATE DATABASE {self.name} OWNER {self.name}")
        at_the_end(self._administer, f"DROP DATABASE {self.name} WITH (FORCE)")
        login = json.dumps({"username": self.name, "password": self.password})
        self.secret_arn = aws("secretsmanager").create_secret(Name=name, SecretString=login)["ARN"]

    def query(self, statement: str, *values) -> list[tuple]:
        with psycopg.connect(self.url, autocommit=True) as connection:
            answer = connection.execute(statement, values or None)
            return answer.fetchall() if answer.description else []

    @staticmethod
    def _administer(statement: str):
        with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as connection:
            connection.execute(statement)


class Project:
    """`name` is the consumer's, and new each time. With KEEP=1 the folder stays after the test."""

    inboxctl = TARGET / "debug/inboxctl"

    def __init__(self, language: str, origin: str, at_the_end, store: str = "postgres"):
        self.language, self.origin, self.store = language, origin, store
        self.name = f"deploy-{secrets.token_hex(4)}"
        self.folder = scratch() / self.name
        self.folder.mkdir()
        self.database = Database(self.name, at_the_end)
        # The commands that `init` has printed.
        self.next: list[str] = []
        self._tools = scratch() / f"{self.name}-tools"
        self._program = {
            "typescript": f"'{self._tools}/node_modules/.bin/lambda-inbox'",
            "python": f"'{self._tools}/bin/python' -m lambda_inbox",
            "rust": f"'{self.inboxctl}'",
        }[language]

        unset = ("DATABASE_URL", "INBOX_REPO", "CARGO_TARGET_DIR")
        self.variables = {name: value for name, value in os.environ.items() if name not in unset}
        self.variables |= {"npm_config_audit": "false", "npm_config_fund": "false", "npm_config_prefer_offline": "true"}
        folders = os.environ["PATH"].split(os.pathsep)
        if language == "rust":
            # The tests and the functions then share most compiled dependencies, and nothing asks rustup for a target.
            host = subprocess.check_output(["rustc", "--print", "host-tuple"], text=True).strip()
            self.variables |= {"CARGO_BUILD_TARGET": host, "CARGO_LAMBDA_COMPILER": "cargo", "RUSTUP_DIST_SERVER": "http://127.0.0.1:9"}
            # Only the compiled dependencies are kept from one run to the next.
            (TARGET / "deploy-rust").mkdir(exist_ok=True)
            shutil.rmtree(TARGET / "deploy-rust/venv", ignore_errors=True)
            (self.folder / "target").symlink_to(TARGET / "deploy-rust")
        else:
            folders = [it for it in folders if not shutil.which("cargo", path=it)]
        self.variables["PATH"] = os.pathsep.join([str(self._tools / "path"), *folders])

    def run(self, line: str, check: bool = True, **variables: str) -> str:
        """Types a line into a shell in the folder. Returns its standard output."""
        ran = subprocess.run(
            ["bash", "-ec", line],
            cwd=self.folder,
            env=self.variables | variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        said = ran.stdout + ran.stderr
        assert self.database.password not in said, f"`{line}` has printed the password"
        assert ran.returncode == 0 or not check, f"`{line}` ended with {ran.returncode} in {self.folder}:\n{said[-6000:]}"
        return ran.stdout

    def add_to_path(self, program: pathlib.Path):
        (self._tools / "path").mkdir(parents=True, exist_ok=True)
        (self._tools / "path" / program.name).symlink_to(program)

    def init(self, tool: str, source: str):
        printed = self._run_program(f"init --tool {tool} --source {source} --store {self.store}")
        self.next = [line.strip() for line in printed.splitlines() if line.startswith("  ")][-3:]

    def add(self, arguments: str) -> str:
        return self._run_program(f"add {arguments}")

    def _run_program(self, arguments: str) -> str:
        """Installs the language's command line, and runs it."""
        is_rust = self.language == "rust"
        found_at = repository() if self.origin == "git" else packages("crates" if is_rust else "packages")
        if is_rust:
            self.add_to_path(self.inboxctl)
        else:
            self.run(INSTALL[self.language, self.origin], TOOLS=str(self._tools), INBOX_REPO=found_at, DIST=found_at)
        # The packages must find out by themselves where they came from.
        return self.run(f"{self._program} {arguments}" + (f" --from '{found_at}'" if is_rust else ""))

    def install(self):
        """Types the first printed command, and keeps the PATH that it leaves. As on Debian, pip needs a virtual environment."""
        printed = self.run(f'{self.next[0]} && echo "$PATH"', PIP_REQUIRE_VIRTUALENV="true")
        self.variables["PATH"] = printed.splitlines()[-1]

    def install_and_test(self):
        self.install()
        try:
            self.run(self.next[1])
        finally:
            self.stop_sandbox()

    def stop_sandbox(self):
        self.run(f"'{self.inboxctl}' sandbox --stop", check=False)

    def fit_to_the_emulator(self):
        """The emulator runs functions on this machine, so the project must name this processor and this Python."""
        python = "{}.{}".format(*sys.version_info)
        changes = {r"\b3\.13\b(?![.\d])": python, "PYTHON_3_13": f"PYTHON_{python.replace('.', '_')}"}
        if not IS_ARM:
            changes |= {"--arm64": "--x86-64", r"\b(arm|aarch)64\b": "x86_64", "ARM_64": "X86_64"}

        def fitted(text):
            return functools.reduce(lambda text, change: re.sub(*change, text), changes.items(), text)

        for path in self.folder.iterdir():
            if path.suffix in (".yaml", ".tf", ".ts", ".js", ".mjs", ".sh"):
                path.write_text(fitted(path.read_text()))
        self.next = [fitted(line) for line in self.next]
