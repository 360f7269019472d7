"""A primary and its synchronous standby on 127.0.0.1. They need only initdb and postgres, which each source of the test kit has."""

import glob
import os
import pwd
import shutil
import subprocess
import tempfile
from contextlib import ExitStack, contextmanager
from pathlib import Path

import psycopg

from support import find_program
from support.ports import free_port
from support.waiting import wait_until

PLACES = ["/usr/lib/postgresql/*", "/usr/pgsql-*", "/opt/homebrew/opt/postgresql*", "/usr/local/opt/postgresql*", "/usr/local/pgsql"]
SETTINGS = """
listen_addresses = '127.0.0.1'
unix_socket_directories = ''
max_connections = 400
fsync = off
autovacuum = off
timezone = 'UTC'
deadlock_timeout = '50ms'
synchronous_standby_names = '*'
wal_keep_size = '64MB'
max_wal_size = '128MB'
wal_retrieve_retry_interval = '100ms'
"""
# The server ends when its standard input does, so it cannot outlive the tests.
SUPERVISOR = '"$@" & read -r _; kill -s QUIT $!; wait'


def find_programs():
    """Looks where the test kit does. Some client packages have an initdb without a server."""
    folders = [
        os.environ.get("POSTGRES_BIN"),
        *os.get_exec_path(),
        *(it for place in PLACES for it in sorted(glob.glob(f"{place}/bin"))[::-1]),
    ]
    servers = [Path(folder, "initdb").resolve().with_name("postgres") for folder in folders if folder]
    return Path(find_program(*(str(it) for it in servers if it.is_file()), "postgres")).parent


def account():
    """Postgres refuses to run as root."""
    if os.getuid():
        return {}
    nobody = pwd.getpwnam("nobody")
    return {"user": nobody.pw_uid, "group": nobody.pw_gid}


class Cluster(ExitStack):
    def start(self):
        self.programs = find_programs()
        # Another user may not be allowed into root's temporary folder.
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory(dir="/tmp" if account() else None)))
        if account():
            shutil.chown(self.folder, **account())
        self.how = account() | {"cwd": self.folder, "env": {name: it for name, it in os.environ.items() if not name.startswith("PG")}}
        initdb = [self.programs / "initdb", "-D", "primary", "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync"]
        subprocess.run(initdb, check=True, stdout=subprocess.DEVNULL, **self.how)
        with (self.folder / "primary/postgresql.conf").open("a") as settings:
            settings.write(SETTINGS)
        subprocess.run("cp -Rp primary standby && touch standby/standby.signal", shell=True, check=True, **self.how)
        self.primary_url, self.primary = self.serve("primary")
        self.standby_url, self.standby = self.serve("standby")
        self.follow(self.primary_url)

    def serve(self, name):
        port = free_port()
        url, log = f"postgresql://postgres@127.0.0.1:{port}/postgres", self.folder / f"{name}.log"
        command = ["sh", "-c", SUPERVISOR, "sh", self.programs / "postgres", "-D", name, "-p", str(port)]
        with log.open("w") as output:
            self.enter_context(
                subprocess.Popen(command, stdin=subprocess.PIPE, stdout=output, stderr=output, start_new_session=True, **self.how)
            )
        try:
            connection = wait_until(lambda: psycopg.connect(url, autocommit=True), f"the {name} answers", psycopg.OperationalError)
        except TimeoutError as error:
            raise TimeoutError(log.read_text()) from error
        return url, self.enter_context(connection)

    def follow(self, url):
        self.standby.execute(f"ALTER SYSTEM SET primary_conninfo = '{url}'")
        self.standby.execute("SELECT pg_reload_conf()")
        wanted = [("sync",)] if url else []
        wait_until(lambda: self.primary.execute("SELECT sync_state FROM pg_stat_replication").fetchall() == wanted, "the standby obeys")

    def catch_up(self):
        """Returns when the standby shows all that has committed."""
        position = self.primary.execute("SELECT pg_current_wal_flush_lsn()").fetchone()
        wait_until(lambda: self.standby.execute("SELECT pg_last_wal_replay_lsn() >= %s", position).fetchone()[0], "the standby has all")

    @contextmanager
    def without_standby(self):
        """Meanwhile, each COMMIT of a write waits."""
        self.follow("")
        try:
            yield
        finally:
            self.follow(self.primary_url)
