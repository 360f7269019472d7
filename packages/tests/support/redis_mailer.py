"""A function in Node or Python whose inbox is on Redis, and what it has sent."""

import json
import os
import pathlib
import re
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor
from typing import ClassVar

from support import Consumer
from support.redis_server import Server

NODE, PYTHON, ASYNCIO = ("node", "ioredis"), ("python", "redis"), ("python", "redis.asyncio")


class Mailer:
    """A new client and inbox. It takes over the process of an earlier one if it can, because a start costs more than most tests."""

    idle: ClassVar = {"node": [], "python": []}

    def __init__(self, package, url, file, function="", variables=None, **options):
        self.language, self.file, self.seen = package[0], file, 0
        file.touch()
        try:
            self.consumer = self.idle[self.language].pop()
        except IndexError:
            self.consumer = Consumer(self.language, "", "", program="mailer")
        self.process, self.deliver, self.invoke = self.consumer.process, self.consumer.deliver, self.consumer.invoke
        self.logged_before = len(self.consumer.logged())
        usual = {"AWS_LAMBDA_FUNCTION_NAME": function, "LAMBDA_INBOX_RETENTION": "", "LAMBDA_INBOX_CONCURRENCY": "", "LAMBDA_INBOX_MISMATCH_POLICY": ""}
        variables = usual | {"REDIS_URL": url, "SENT": str(file), "LOGS_OUTCOMES": "", "LAMBDA_INBOX_REDIS_ALLOW_EVICTION": ""} | (variables or {})
        print(json.dumps({"setup": {"name": package[1], "options": options, "variables": variables}}), file=self.process.stdin, flush=True)

    def stop(self):
        if self.process.poll() is None and self.invoke(None):
            self.idle[self.language].append(self.consumer)
        else:
            self.consumer.stop()

    def logged(self):
        return self.consumer.logged()[self.logged_before :]

    def go_on(self):
        """Ends the handlers that wait."""
        self.file.with_suffix(".go").touch()

    def idempotency_keys(self):
        return [json.loads(line) for line in self.file.read_text().splitlines()]

    def sent(self):
        return [id for id, _ in self.idempotency_keys()]

    def outcomes(self):
        """Those since the last call."""
        new = re.findall(r"outcome: (\w+)", self.logged())[self.seen :]
        self.seen += len(new)
        return new


def key(message):
    return f"lambda-inbox|mail|sqs|{message['messageId']}"


def states(redis, batch):
    """The values of the keys, without the fingerprints."""
    return [value and re.sub("(?<=^done:).*", "", value) for value in redis.mget(map(key, batch))]


def ids(*messages):
    return [message["messageId"] for message in messages]


class WithRedis(unittest.TestCase):
    @classmethod
    def tearDownClass(cls):
        for idle in Mailer.idle.values():
            while idle:
                idle.pop().stop()

    def setUp(self):
        self.server = self.keep(Server())
        self.redis = self.server.client
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)

    def keep(self, it):
        self.addCleanup(it.stop)
        return it

    def start(self, package, url=None, **options):
        return self.keep(Mailer(package, url or self.server.url, self.folder / os.urandom(8).hex(), **options))

    def each(self, cases, check):
        """Runs the cases side by side, because most of their time is spent waiting."""
        with ThreadPoolExecutor(len(cases)) as pool:
            for case, result in [(case, pool.submit(check, case)) for case in cases]:
                with self.subTest(case):
                    result.result()
