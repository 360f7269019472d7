"""Creates the stack's database, on the user's local server or on a sandbox."""

import os
import secrets
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import quote

import psycopg
from psycopg.conninfo import conninfo_to_dict

from . import Failure, say

LOOPBACK = {"localhost", "127.0.0.1", "::1"}


@contextmanager
def temporary(state: Path) -> Iterator[dict[str, str]]:
    """Yields the `url` of a new database, and the fields of an RDS secret for it."""
    name = f"localstack_{secrets.token_hex(6)}"
    with _server(state) as server:
        try:
            with psycopg.connect(server, autocommit=True, connect_timeout=20) as connection:
                info = connection.info
                host, port, user, password = info.hostaddr, info.port, info.user, info.password or "unused"
                say(f"Creating the database {name} on {host}:{port} ...")
                connection.execute(f"CREATE DATABASE {name}")
        except psycopg.Error as error:
            raise Failure(f"cannot create a database: {error}\nCorrect DATABASE_URL, or unset it to use a temporary server.") from None
        try:
            address = f"[{host}]" if ":" in host else host
            url = f"postgresql://{quote(user, safe='')}:{quote(password, safe='')}@{address}:{port}/{name}"
            yield {"url": url, "host": host, "port": str(port), "dbname": name, "username": user, "password": password}
        finally:
            try:
                with psycopg.connect(server, autocommit=True, connect_timeout=20) as connection:
                    connection.execute(f"DROP DATABASE IF EXISTS {name} WITH (FORCE)")
            except psycopg.Error as error:
                say(f"warning: cannot drop the database {name}: {error}")


@contextmanager
def _server(state: Path) -> Iterator[str]:
    if url := os.environ.get("DATABASE_URL"):
        if _is_local(url):
            yield url
            return
        say("Ignoring DATABASE_URL, because it is not the URL of a server on localhost.")

    def sandbox(action: str) -> subprocess.CompletedProcess[str]:
        # A sandbox belongs to its folder, so this never touches the one that the user has started in the project.
        script = Path(__file__).with_name("sandbox.sh")
        return subprocess.run(["bash", script, action], cwd=state, capture_output=True, text=True, check=False)

    say("Starting Postgres (which is downloaded first if it isn't installed) ...")
    try:
        started = sandbox("start")
        if started.returncode:
            raise Failure(f"Postgres did not start:\n{started.stderr.strip()}")
        yield started.stdout.strip()
    finally:
        sandbox("stop")


def _is_local(url: str) -> bool:
    try:
        options = conninfo_to_dict(url)
    except psycopg.Error:
        return False
    return (options.get("hostaddr") or options.get("host")) in LOOPBACK
