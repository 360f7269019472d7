"""A function's execution environment: a process that asks Lambda's runtime API for events, and that can be killed."""

import json
import os
import subprocess
import threading
import time
import uuid
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, HTTPServer

TIMEOUT_S = 60


class RuntimeApi(BaseHTTPRequestHandler):
    def do_GET(self):
        """The process asks for its next event."""
        self.answer(200, json.dumps(self.server.event).encode())
        self.server.on_event()

    def do_POST(self):
        """The process posts a response or an error."""
        self.server.response = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.answer(202, b"")

    def answer(self, status, body):
        with suppress(ConnectionError):
            self.send_response(status)
            self.send_header("Lambda-Runtime-Aws-Request-Id", str(uuid.uuid4()))
            self.send_header("Lambda-Runtime-Deadline-Ms", str(round(1000 * (time.time() + TIMEOUT_S))))
            self.send_header("Lambda-Runtime-Invoked-Function-Arn", "arn:aws:lambda:eu-central-1:123456789012:function:test")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    def log_message(self, *_):
        pass


class Environment:
    def __init__(self, program, folder, variables, log):
        self.api = HTTPServer(("127.0.0.1", 0), RuntimeApi)
        self.api.timeout = 0.05
        # A request that a kill has cut off is no error.
        self.api.handle_error = lambda *_: None
        of_lambda = {
            "RUNTIME_API": f"127.0.0.1:{self.api.server_port}",
            "FUNCTION_NAME": "test",
            "FUNCTION_MEMORY_SIZE": "128",
            "FUNCTION_VERSION": "1",
        }
        variables = {"PATH": os.environ["PATH"]} | variables | {f"AWS_LAMBDA_{name}": value for name, value in of_lambda.items()}
        self.process = subprocess.Popen(program, cwd=folder, env=variables, stdout=log, stderr=log)

    def invoke(self, event, kill_after=None):
        """Returns the response, or None if the process has died. With `kill_after`, it is killed so many seconds after it got the event."""
        killer = threading.Timer(TIMEOUT_S if kill_after is None else kill_after, self.process.kill)
        self.api.event, self.api.response, self.api.on_event = event, None, killer.start
        while self.api.response is None and self.process.poll() is None:
            self.api.handle_request()
        killer.cancel()
        return self.api.response

    def stop(self):
        self.process.kill()
        self.process.wait()
        self.api.server_close()
