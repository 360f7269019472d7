"""What the tests share: databases, and consumers in processes of their own."""

import fcntl
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import threading
import time
import unittest
import uuid
from functools import partial
from urllib.parse import urlsplit

import psycopg
from forking import start_python

from support.ports import free_port
from support.template import copy_template
from support.waiting import wait_until

TESTS = pathlib.Path(__file__).resolve().parents[1]
ROOT = TESTS.parents[1]
SERVER = os.environ["DATABASE_URL"]
# Where scripts/dev/test-packages installs what the clients need.
MODULES = os.environ["LAMBDA_INBOX_NODE_MODULES"]
MIGRATION = (ROOT / "packages/python/lambda_inbox/_cli/migrate.sql").read_text()
LATEST_VERSION = int(re.findall(r"to version (\d+)", MIGRATION)[0])
ACCOUNT = "CREATE TABLE account (id int PRIMARY KEY, balance int NOT NULL); INSERT INTO account VALUES (1, 0)"
INBOX = (MIGRATION, ACCOUNT)


def is_chosen(language, client):
    """CLIENT=knex runs only the clients with this word in their name or language. CLIENT=pg,psycopg lists exact names."""
    if client and client in os.environ.get("SKIPPED_CLIENTS", "").split(","):
        return False
    chosen = os.environ.get("CLIENT", "")
    return client in chosen.split(",") if "," in chosen else chosen in f"{language} {client}"


def find_program(*names):
    """The first of these programs that is installed. Without any, the test is left out, and `make test` says so at its end."""
    for name in names:
        if found := shutil.which(name, path=os.environ["PATH"] + ":/usr/sbin:/usr/local/bin:/opt/homebrew/bin"):
            return found
    raise left_out_without(names[0])


def left_out_without(prerequisite):
    """Reports the missing prerequisite to `make test`, and returns the exception that skips the test."""
    with open(os.environ.get("TESTS_LEFT_OUT", os.devnull), "a") as left_out:
        print(f"some tests of the packages need {prerequisite}", file=left_out)
    return unittest.SkipTest(f"it needs {prerequisite}")


class Database:
    """A database of its own, with the inbox and one account. The inbox is new, or migrated from a dump.

    With `scripts`, it has only what these SQL scripts create."""

    def __init__(self, dump=None, encoding=None, server_url=SERVER, scripts=INBOX):
        self.name, self.server_url = f"packages_{uuid.uuid4().hex}", server_url
        self.url = urlsplit(server_url)._replace(scheme="postgresql", path=f"/{self.name}", query="").geturl()
        if dump or encoding:
            self.create_and_migrate(dump, encoding)
        else:
            copy_template(server_url, self.name, scripts)
            self.connection = psycopg.connect(self.url, autocommit=True)

    def create_and_migrate(self, dump, encoding):
        with psycopg.connect(self.server_url, autocommit=True) as server:
            server.execute(f"CREATE DATABASE {self.name}" + (f" ENCODING {encoding} LOCALE 'C' TEMPLATE template0" if encoding else ""))
        self.connection = psycopg.connect(self.url, autocommit=True)
        if dump:
            self.connection.execute(dump.read_text() + "RESET ALL")
        for script in INBOX:
            self.connection.execute(script)

    def one(self, sql):
        return self.connection.execute(sql).fetchone()[0]

    def drop(self):
        self.connection.close()
        with psycopg.connect(self.server_url, autocommit=True) as server:
            server.execute(f"DROP DATABASE {self.name} WITH (FORCE)")


class Consumer:
    """A process that takes events, as a function's environment does."""

    def __init__(self, language, client, url, options=None, function=None, program="consumer", variables=None):
        arguments = [client, json.dumps(options or {})]
        if language == "node":
            start = partial(subprocess.Popen, ["node", f"{program}.js", *arguments])
        else:
            start = partial(start_python, client, [f"{program}.py", *arguments])
        self.log = tempfile.TemporaryFile("w+")  # noqa: SIM115 - stop() closes it
        # Both the process and invoke() write to it.
        fcntl.fcntl(self.log, fcntl.F_SETFL, os.O_APPEND)
        variables = os.environ | (variables or {}) | ({"AWS_LAMBDA_FUNCTION_NAME": function} if function else {})
        self.process = start(
            cwd=TESTS / language,
            env=variables | {"DATABASE_URL": url, "NODE_PATH": MODULES, "PYTHONPATH": str(ROOT / "packages/python")},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self.log,
            text=True,
        )

    def deliver(self, records, seconds=30, **clock):
        """Returns the ids that go back to the queue, or None if the process has died."""
        answer = self.invoke({"Records": records}, seconds, **clock)
        return answer and [failure["itemIdentifier"] for failure in answer["batchItemFailures"]]

    def invoke(self, event, seconds=30, still_clock=False, idle=0):
        """Returns the response, or None if the process has died. `seconds` is the function's timeout.

        With `still_clock`, time passes only when a handler says so, and `idle` seconds pass before the invocation."""
        try:
            self.process.stdin.write(json.dumps({"event": event, "seconds": seconds, "still_clock": still_clock, "idle": idle}) + "\n")
            self.process.stdin.flush()
        except BrokenPipeError:
            return None
        is_stuck = threading.Event()
        watchdog = threading.Timer(seconds + 120, lambda: (is_stuck.set(), self.process.kill()))
        watchdog.start()
        try:
            answer = self.process.stdout.readline()
            # The inbox's log comes here too, and a client may print something.
            while answer and not answer.startswith(('{"batchItemFailures', '{"error')):
                if answer.startswith('{"timestamp"'):
                    os.write(self.log.fileno(), answer.encode())
                answer = self.process.stdout.readline()
        finally:
            watchdog.cancel()
        assert not is_stuck.is_set(), f"the process was killed because it did not answer: {self.logged()[-3000:]}"
        return json.loads(answer) if answer else None

    def end_wait(self):
        """Ends a running invocation's wait for an answer from AWS, by moving its still clock to the package's next timer."""
        self.process.send_signal(signal.SIGUSR2)

    def time_out_query(self):
        """Ends a running invocation's wait for Postgres or Redis, by moving its still clock to that wait's time limit."""
        self.process.send_signal(signal.SIGURG)

    def logged(self):
        # The process shares the file's offset, so a seek would make it overwrite its own log.
        file = self.log.fileno()
        return os.pread(file, os.fstat(file).st_size, 0).decode(errors="replace")

    def stop(self):
        self.process.kill()
        self.process.communicate()
        self.log.close()


def record(body="", group=None, attributes=None, receives=1):
    return {
        "messageId": str(uuid.uuid4()),
        "body": body,
        "eventSourceARN": "arn:aws:sqs:eu-central-1:123456789012:payments" + (".fifo" if group else ""),
        "attributes": {"SentTimestamp": str(round(1000 * time.time())), "ApproximateReceiveCount": str(receives)}
        | ({"MessageGroupId": group} if group else {}),
        "messageAttributes": {
            name: {"dataType": "String", "stringValue": value} for name, value in (attributes or {}).items()
        },
    }


def conformance(*topics):
    return [case for topic in topics for case in json.loads((ROOT / f"tests/conformance/{topic}.json").read_bytes())]


def sqs_cases(language):
    """The cases of SQS whose keys a package finds, by their attribute: the name, the records, the keys, and the ids of poison."""
    gaps = {gap.get("case") for gap in json.loads((ROOT / f"tests/conformance/gaps/{language}.json").read_bytes())}
    found = {}
    for case in conformance("sqs", "attribute", "stamp_and_outbox", "weak_ids"):
        settings = case.get("settings", {})
        if "records" in case and settings.keys() <= {"attribute"} and case["name"] not in gaps:
            records, expected = case["event"]["Records"], case["records"]
            keys = {tuple(it["key"]) for it in expected if "key" in it}
            poison = [record["messageId"] for record, it in zip(records, expected) if "poison" in it]
            found.setdefault(settings.get("attribute"), []).append((case["name"], [{"body": ""} | it for it in records], keys, poison))
    return found


class PgBouncer:
    """A pooler in transaction mode, with fewer connections to the server than clients may open. It tracks no prepared statements."""

    def __init__(self, database, setting=""):
        program = find_program("pgbouncer")
        port = free_port()
        server = urlsplit(database.url)
        self.folder = pathlib.Path(tempfile.mkdtemp())
        password = f" password={server.password}" if server.password else ""
        version = re.search(r"(\d+)\.(\d+)", subprocess.check_output([program, "--version"], text=True))
        tracking = "max_prepared_statements = 0" if tuple(map(int, version.groups())) >= (1, 21) else ""
        (self.folder / "users").write_text(f'"{server.username}" ""\n')
        (self.folder / "pgbouncer.ini").write_text(
            f"""
            [databases]
            {database.name} = host={server.hostname} port={server.port or 5432} user={server.username}{password}
            [pgbouncer]
            listen_addr = 127.0.0.1
            listen_port = {port}
            unix_socket_dir =
            auth_type = trust
            auth_file = {self.folder}/users
            pool_mode = transaction
            default_pool_size = 3
            {tracking}
            {setting}
            """
        )
        user = []
        if os.getuid() == 0:
            # It refuses to run as root.
            user = ["--user", "nobody"]
            shutil.chown(self.folder, "nobody")
        self.process = subprocess.Popen([program, "--quiet", *user, self.folder / "pgbouncer.ini"])
        self.url = server._replace(netloc=f"{server.username}@127.0.0.1:{port}").geturl()
        wait_until(lambda: psycopg.connect(self.url), "PgBouncer answers", psycopg.OperationalError).close()

    def stop(self):
        self.process.kill()
        self.process.wait()
        shutil.rmtree(self.folder)
