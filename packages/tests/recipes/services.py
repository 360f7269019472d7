"""The services that the samples of docs/guide/calling-services.md call. Each can lose a response after it has acted."""

import json
import socket
import struct
import threading
import unittest
from contextlib import suppress
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

from support import emulator
from support.tls_front import Certificates

# A status and a JSON body.
Response = tuple[int, bytes]


class Service(ThreadingHTTPServer):
    """Refuses connections until `start`.

    Each request takes one of `faults`: a status to send without acting, or "lose", "reset", "hang" or "redirect" to act and then fail.
    Like a NAT gateway after a pause, it resets any connection that is used a second time.
    """

    def __init__(self, test: unittest.TestCase) -> None:
        super().__init__(("127.0.0.1", 0), Request, bind_and_activate=False)
        self.server_bind()
        self.test = test
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.faults: list[object] = []
        test.addCleanup(self.server_close)

    def start(self) -> None:
        self.socket.listen(64)
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()
        self.test.addCleanup(self.shutdown)

    def ignore_connections(self) -> None:
        """Fills the listen queue, so that connecting times out, as it does without a route."""
        self.socket.listen(0)
        self.test.addCleanup(socket.create_connection(self.server_address).close)

    def act(self, request: BaseHTTPRequestHandler, body: bytes) -> Response:
        raise NotImplementedError


class Provider(Service):
    """Acts as often as it is asked to, declines the card "expired", and searches by prefix, unless `search_result` is set."""

    def __init__(self, test: unittest.TestCase) -> None:
        self.created: list[dict] = []
        self.search_result: object = None
        super().__init__(test)

    def references(self) -> list[str]:
        return [item["reference"] for item in self.created]

    def act(self, request: BaseHTTPRequestHandler, body: bytes) -> Response:
        if request.command == "GET":
            (wanted,) = parse_qs(urlsplit(request.path).query)["reference"]
            found = [item for item in self.created if item["reference"].startswith(wanted)]
            return 200, json.dumps(found if self.search_result is None else self.search_result).encode()
        item = json.loads(body) | {"id": f"id-{len(self.created)}", "score": 700 + len(self.created), "history": "x" * 5000}
        status, item["status"] = (402, "declined") if item.get("card") == "expired" else (200, "paid")
        self.created.append(item)
        return (202, b"") if request.path == "/notices" else (status, json.dumps(item).encode())


class TlsProvider(Provider):
    """Each connection takes one of `handshake_faults`: "reset", "close", or "untrusted" for a certificate from another authority."""

    def __init__(self, test: unittest.TestCase) -> None:
        super().__init__(test)
        self.url = self.url.replace("http:", "https:")
        self.handshake_faults: list[str] = []
        self.trusted = Certificates()
        self.untrusted = Certificates()
        test.addCleanup(self.trusted.folder.cleanup)
        test.addCleanup(self.untrusted.folder.cleanup)

    def finish_request(self, request: socket.socket, address: tuple[str, int]) -> None:
        fault = self.handshake_faults.pop(0) if self.handshake_faults else None
        if fault in ("reset", "close"):
            request.recv(65536)
            request.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", fault == "reset", 0))
            request.close()
            return
        context = (self.untrusted if fault else self.trusted).context
        with suppress(OSError), context.wrap_socket(request, server_side=True) as secured:
            super().finish_request(secured, address)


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
    protocol_version = "HTTP/1.1"
    is_used = False

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.is_used:
            return self.reset()
        self.is_used = True
        fault = self.server.faults.pop(0) if self.server.faults else None
        response = (fault, b"{}") if isinstance(fault, int) else self.server.act(self, body)
        if fault == "lose":
            self.close_connection = True
        elif fault == "reset":
            self.reset()
        elif fault == "hang":
            self.rfile.read()
        else:
            self.respond((307, b"{}") if fault == "redirect" else response)

    do_GET = do_POST

    def reset(self) -> None:
        self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.connection.close()
        self.close_connection = True

    def respond(self, response: Response) -> None:
        status, body = response
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Location", self.path)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass
