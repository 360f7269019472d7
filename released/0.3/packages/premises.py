"""What the tests of this folder stand on: a database, a folder with the packages, an emulator of AWS, and functions in processes."""

import atexit
import functools
import json
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import unittest
import uuid
from typing import Any
from urllib.parse import urlsplit

import psycopg

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[2]
SERVER = os.environ["DATABASE_URL"]
MODULES = pathlib.Path(os.environ["LAMBDA_INBOX_NODE_MODULES"]).absolute()
REGION = "eu-central-1"
QUEUE = f"arn:aws:sqs:{REGION}:111122223333:payments"
TSC = [MODULES / ".bin/tsc", "--strict", "--skipLibCheck", "--module", "nodenext", "--target", "es2022", "--types", "node"]
# Programs get only these variables, so no request can leave the machine.
VARIABLES = {
    "PATH": os.environ["PATH"],
    "NODE_PATH": str(MODULES),
    "PYTHONPATH": str(ROOT / "packages/python"),
    "MYPYPATH": str(ROOT / "packages/python"),
    "PYTHONDONTWRITEBYTECODE": "1",
    "AWS_ENDPOINT_URL": "http://127.0.0.1:1",
    "AWS_REGION": REGION,
    "AWS_DEFAULT_REGION": REGION,
    "AWS_ACCESS_KEY_ID": "test",
    "AWS_SECRET_ACCESS_KEY": "test",
    "AWS_CONFIG_FILE": os.devnull,
    "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
    "AWS_EC2_METADATA_DISABLED": "true",
    "CDK_DISABLE_CLI_TELEMETRY": "true",
    "SAM_CLI_TELEMETRY": "0",
    "CHECKPOINT_DISABLE": "1",
}


def new_folder(*files: str) -> pathlib.Path:
    folder = pathlib.Path(tempfile.mkdtemp())
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    (folder / "node_modules").symlink_to(MODULES)
    for name in files:
        shutil.copy(HERE / name, folder)
    return folder


def run(folder: pathlib.Path, *command: str | pathlib.Path, **variables: str) -> str:
    ended = subprocess.run(command, cwd=folder, env=VARIABLES | variables, capture_output=True, encoding="utf-8", check=False)
    assert ended.returncode == 0, f"{command}\n{ended.stdout}{ended.stderr}"
    return ended.stdout


def command_of(language: str) -> list[str]:
    if language == "python":
        return [sys.executable, "-m", "lambda_inbox"]
    package = MODULES / "lambda-inbox"
    program = json.loads((package / "package.json").read_bytes())["bin"]
    return ["node", str(package / (program if isinstance(program, str) else program["lambda-inbox"]))]


@functools.cache
def emulator() -> str:
    """Starts MiniStack at the first call, and returns its URL."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    folder, url = new_folder(), f"http://127.0.0.1:{port}"
    # This installs it if it is missing, which needs the caller's settings for pip.
    subprocess.run([ROOT / "scripts/tool", "ministack", "--help"], env=os.environ | VARIABLES, stdout=subprocess.DEVNULL, check=True)
    variables = VARIABLES | {"CARGO_TARGET_DIR": str(ROOT / os.environ.get("CARGO_TARGET_DIR", "target")), "AWS_ENDPOINT_URL": url}
    variables |= {"HOME": str(folder), "TMPDIR": str(folder), "BIND_HOST": "127.0.0.1", "GATEWAY_PORT": str(port)}
    with (folder / "log").open("w") as log:
        process = subprocess.Popen([ROOT / "scripts/tool", "ministack"], env=variables, stdout=log, stderr=log)
    atexit.register(process.wait)
    atexit.register(process.kill)
    ends = time.monotonic() + 300
    while process.poll() is None and time.monotonic() < ends:
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                return url
        time.sleep(0.1)
    raise TimeoutError(f"MiniStack does not answer: {(folder / 'log').read_text()}")


def aws(service: str) -> Any:
    import boto3

    return boto3.client(service, REGION, endpoint_url=emulator(), aws_access_key_id="test", aws_secret_access_key="test")


def on_server(sql: str) -> None:
    with psycopg.connect(SERVER, autocommit=True) as server:
        server.execute(sql)


def record(name: str, body: object, group: str | None = None) -> dict[str, Any]:
    system = {"ApproximateReceiveCount": "1", "SentTimestamp": str(round(1000 * time.time()))}
    return {
        "messageId": name,
        "body": json.dumps(body),
        "eventSource": "aws:sqs",
        "eventSourceARN": QUEUE + (".fifo" if group else ""),
        "attributes": system | ({"MessageGroupId": group, "MessageDeduplicationId": f"d-{name}"} if group else {}),
        "messageAttributes": {"ref": {"dataType": "String", "stringValue": f"r-{name}"}},
    }


class Functions:
    """A process that has loaded a module, and calls its functions as Lambda does."""

    def __init__(self, module: pathlib.Path, variables: dict[str, str]) -> None:
        host = [sys.executable, str(HERE / "lambda_host.py")] if module.suffix == ".py" else ["node", str(HERE / "lambda_host.cjs")]
        pipe = subprocess.PIPE
        self.process = subprocess.Popen(
            [*host, module], cwd=module.parent, env=variables, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, encoding="utf-8"
        )
        self.log = ""

    def invoke(self, name: str, event: object) -> Any:
        assert self.process.stdout
        print(json.dumps([name, event]), file=self.process.stdin, flush=True)
        for line in self.process.stdout:
            if line.startswith("answer "):
                return json.loads(line.removeprefix("answer "))
            self.log += line
        raise AssertionError(f"{name} has failed:\n{self.log}")

    def deliver(self, name: str, *records: object, retried: tuple[str, ...] = ()) -> None:
        found = [it["itemIdentifier"] for it in self.invoke(name, {"Records": records})["batchItemFailures"]]
        assert sorted(found) == sorted(retried), f"{name} retries {found}, not {retried}:\n{self.log}"

    def stop(self) -> None:
        self.process.kill()
        self.process.communicate()


class WithDatabase(unittest.TestCase):
    """Each test has an empty database."""

    maxDiff = None

    def setUp(self) -> None:
        self.name = f"released_{uuid.uuid4().hex}"
        on_server(f"CREATE DATABASE {self.name}")
        self.addCleanup(on_server, f"DROP DATABASE {self.name} WITH (FORCE)")
        self.url = urlsplit(SERVER)._replace(scheme="postgresql", path=f"/{self.name}", query="").geturl()
        self.database = psycopg.connect(self.url, autocommit=True)
        self.addCleanup(self.database.close)

    def column(self, sql: str, *values: object) -> list[Any]:
        return [row[0] for row in self.database.execute(sql, values or None)]

    def start(self, module: pathlib.Path, **variables: str) -> Functions:
        """An empty variable is not set."""
        given = VARIABLES | {"DATABASE_URL": self.url} | variables
        functions = Functions(module, {name: value for name, value in given.items() if value})
        self.addCleanup(functions.stop)
        return functions

    def make_old(self, key: str) -> None:
        self.database.execute("UPDATE lambda_inbox.inbox SET processed_at = now() - interval '40 days' WHERE message_id = %s", [key])

    def assert_has(self, found: dict[str, Any], /, **wanted: object) -> None:
        self.assertEqual({name: found[name] for name in wanted}, wanted)
