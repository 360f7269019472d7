"""What the tests of the outbox and of pauses share: consumers that publish, each behind a gateway to the emulator."""

import atexit
import functools
import json
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

from support import Consumer, Database, PgBouncer, emulator, record


class Gateway(ThreadingHTTPServer):
    """Passes requests on to the emulator, and keeps those for SQS. With a `fault` it hangs, or answers with that status and code."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Forwarding)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.emulator = urlsplit(emulator.endpoint()).netloc
        self.requests = []
        self.fault = None
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def entries(self, operation):
        """The entries of each request of this operation."""
        return [request["Entries"] for name, request in self.requests if name == operation]


class Forwarding(BaseHTTPRequestHandler):
    disable_nagle_algorithm = True

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if target := self.headers["X-Amz-Target"]:
            self.server.requests.append((target.partition(".")[2], json.loads(body)))
        fault = self.server.fault(body) if self.server.fault else None
        if fault == "hangs":
            # Until the client goes away.
            with suppress(OSError):
                self.rfile.read()
            return
        if fault:
            status, kind, answer = fault[0], "application/x-amz-json-1.0", json.dumps({"__type": fault[1], "message": "no"}).encode()
        else:
            with closing(HTTPConnection(self.server.emulator)) as connection:
                connection.request("POST", self.path, body, dict(self.headers))
                response = connection.getresponse()
                status, kind, answer = response.status, response.headers["Content-Type"], response.read()
        self.send_response(status)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)

    def log_message(self, *_):
        pass


class Publisher(Consumer):
    def __init__(self, language, client, url, services=("sqs", "sns"), pause=3600):
        self.name, self.language, self.gateway = f"{language} {client}", language, Gateway()
        options = {"services": services} | ({"pause": pause} if pause else {})
        super().__init__(language, client, url, options, program="publisher", variables=emulator.variables(self.gateway.url))
        self.log_start = 0

    def invoke(self, event, seconds=30, still_clock=True):
        """On the real clock a publisher stops sending after two seconds, which a busy machine may need."""
        return super().invoke(event, seconds, still_clock)

    def never_answer(self):
        """Makes AWS hang, and lets the time for each request run out."""

        def hang(_request):
            self.end_wait()
            return "hangs"

        self.gateway.fault = hang

    def forget(self):
        """Begins a test."""
        self.gateway.fault, self.gateway.requests, self.log_start = None, [], len(super().logged())

    def logged(self):
        return super().logged()[self.log_start :]

    def stop(self):
        super().stop()
        self.gateway.shutdown()
        self.gateway.server_close()


def order(*publications, ends=None, **keywords):
    """A record whose handler publishes these messages. Each is a destination, a body, and perhaps options."""
    return record(json.dumps({"publish": publications, "ends": ends}), **keywords)


@functools.cache
def shared():
    """A database, and a publisher for each way to send. One of each language is behind PgBouncer."""
    database = Database()
    atexit.register(database.drop)
    pooler = PgBouncer(database)
    atexit.register(pooler.stop)
    ways = [("node", "pg", database), ("node", "knex", pooler), ("python", "psycopg", database), ("python", "asyncpg", pooler)]
    publishers = [Publisher(language, client, server.url) for language, client, server in ways]
    for publisher in publishers:
        atexit.register(publisher.stop)
    # The first call of an SDK is slow, and must not use up a test's time for sending.
    queue = emulator.Queue()
    first = [(queue.url, "first"), (emulator.topic(queue), "first")]
    for publisher in publishers:
        publisher.deliver([order(*first)])
    return database, publishers


def with_each_publisher(test):
    """Runs a test for all shared publishers, side by side."""

    def run(self):
        publishers = shared()[1]
        for publisher in publishers:
            publisher.forget()
        with ThreadPoolExecutor() as threads:
            runs = [threads.submit(test, self, publisher) for publisher in publishers]
        for publisher, done in zip(publishers, runs):
            with self.subTest(publisher.name):
                if done.exception():
                    print(publisher.logged()[-3000:])
                done.result()

    return run
