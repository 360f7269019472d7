"""The services that the samples of the guide "Calling other services" call. Each can lose a response after it has acted."""

import json
import threading
import unittest
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

from support import emulator

# A status and a JSON body.
Response = tuple[int, bytes]


class Service(ThreadingHTTPServer):
    """Each POST request takes one of `faults`: a status to send without acting, or "lose" to act and then close the connection."""

    def __init__(self, test: unittest.TestCase) -> None:
        super().__init__(("127.0.0.1", 0), Request)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.faults: list[object] = []
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()
        test.addCleanup(self.server_close)
        test.addCleanup(self.shutdown)

    def act(self, request: BaseHTTPRequestHandler, body: bytes) -> Response:
        raise NotImplementedError


class CardService(Service):
    """Charges an order as often as it is asked to."""

    def __init__(self, test: unittest.TestCase) -> None:
        self.charges: list[tuple[str, str]] = []
        super().__init__(test)

    def act(self, request: BaseHTTPRequestHandler, body: bytes) -> Response:
        if request.command == "GET":
            (wanted,) = parse_qs(urlsplit(request.path).query)["order"]
            return 200, json.dumps([{"id": charge_id} for order_id, charge_id in self.charges if order_id == wanted]).encode()
        charge_id = f"ch-{len(self.charges)}"
        self.charges.append((json.loads(body)["id"], charge_id))
        return 200, json.dumps({"id": charge_id}).encode()


class SesProxy(Service):
    """Forwards requests to the emulator."""

    def act(self, request: BaseHTTPRequestHandler, body: bytes) -> Response:
        connection = HTTPConnection(urlsplit(emulator.endpoint()).netloc)
        try:
            connection.request(request.command, request.path, body, dict(request.headers))
            response = connection.getresponse()
            return response.status, response.read()
        finally:
            connection.close()


class Request(BaseHTTPRequestHandler):
    server: Service

    def do_GET(self) -> None:
        self.respond(self.server.act(self, b""))

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        fault = self.server.faults.pop(0) if self.server.faults else None
        response = (fault, b"{}") if isinstance(fault, int) else self.server.act(self, body)
        if fault != "lose":
            self.respond(response)

    def respond(self, response: Response) -> None:
        status, body = response
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass
