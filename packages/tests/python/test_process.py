"""The package costs the user's process nothing: no memory, no timer, no broken import, and no patch that the manual does not list."""

import asyncio
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import weakref
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

from python import still_clock
from python.existing import Existing, put, run
from support import TESTS, record
from support.commands import PATHS
from support.waiting import wait_until

CLIENTS = ["psycopg", "async psycopg", "asyncpg", "psycopg2", "sqlalchemy on psycopg2", "async sqlalchemy on asyncpg", "django"]
JOINING = ["psycopg", "sqlalchemy on psycopg2", "django"]


class Chunk:
    """Stands for a large piece of a download."""


class Process(Existing):
    def test_no_import_runs_under_the_timer(self):
        variables = os.environ | PATHS | {"DATABASE_URL": self.database.url}
        for arguments in *([name] for name in CLIENTS), *([name, "join"] for name in JOINING):
            with self.subTest(arguments):
                output = subprocess.check_output([sys.executable, TESTS / "python/patched.py", *arguments], env=variables)
                seen = json.loads(output.splitlines()[-1])
                self.assertLessEqual({"start", "submit"}, set(seen["patches"]))
                self.assertEqual(seen["imported"], [])
        self.take_rows()

    def test_a_finished_job_or_thread_is_forgotten_while_the_handler_runs(self):
        def handler(message, tx):
            chunks = weakref.WeakSet()
            with ThreadPoolExecutor(1) as threads:
                for _ in range(3):
                    chunks.add(chunk := Chunk())
                    chunks.add(threads.submit(lambda _: Chunk(), chunk).result())
                    (thread := threading.Thread(target=id, args=[chunk])).start()
                    thread.join()
                del chunk
                wait_until(lambda: not chunks, "the release of all chunks")
            run(tx, put("a"))

        self.assert_stored(self.handle(self.connecting(), handler, seconds=600), "a")

    def test_a_thread_without_tx_may_outlive_its_handler(self):
        def handler(message, tx):
            threading.Thread(target=ended.wait).start()
            run(tx, put("a"))

        self.addCleanup((ended := threading.Event()).set)
        self.assert_stored(self.handle(self.connecting(), handler), "a")

    def test_a_finished_task_is_forgotten_while_the_handler_runs(self):
        async def download():
            return Chunk()

        async def handler(message, tx):
            chunk = weakref.ref(await asyncio.create_task(download()))
            await asyncio.sleep(0)
            self.assertIsNone(chunk())

        self.assertEqual(self.handle(self.async_engine(), handler).outcomes, ["processed"])

    @still_clock.standing_still()
    def test_the_process_keeps_its_own_alarm(self):
        fired = []
        self.addCleanup(signal.signal, signal.SIGALRM, signal.signal(signal.SIGALRM, lambda *_: fired.append(still_clock.now())))
        still_clock.clock.set_alarm(100, 50)
        began = still_clock.now()
        self.assert_stored(self.handle(self.connecting(), lambda _, tx: (still_clock.sleep(3), run(tx, put("a")))), "a")
        still_clock.sleep(160)
        still_clock.clock.set_alarm(0)
        self.assertEqual([round(time - began) for time in fired], [100, 150])

    @still_clock.standing_still()
    def test_a_stop_waits_for_the_end_of_the_handlers_own_import(self):
        folder = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, folder)
        (folder / "slow_report.py").write_text("from python import still_clock\nstill_clock.end_wait()\nIS_COMPLETE = True")
        self.addCleanup(sys.modules.pop, "slow_report", None)

        def handler(message, tx):
            __import__("slow_report")
            still_clock.sleep(60)

        with mock.patch("sys.path", [str(folder), *sys.path]):
            self.assert_failed(self.handle(self.connecting(), handler, record("0")), "it was stopped")
        self.assertTrue(sys.modules["slow_report"].IS_COMPLETE)
