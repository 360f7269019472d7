"""A database's endpoint that turns some logins away, as while the server wakes up or its password is rotated."""

import re
import select
import socket
import threading
from contextlib import suppress
from socketserver import ThreadingTCPServer
from urllib.parse import urlsplit

from . import SERVER

MESSAGES = {"28P01": "password authentication failed", "57P03": "the database system is starting up"}


class Endpoint(ThreadingTCPServer):
    """Each login takes one of `refusals`: an SQLSTATE, or None to hang up. If there is none, it reaches the server."""

    daemon_threads = True

    def __init__(self, test):
        super().__init__(("127.0.0.1", 0), None)
        self.port, self.refusals = self.server_address[1], []
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()
        test.addCleanup(self.server_close)
        test.addCleanup(self.shutdown)

    def url(self, direct):
        return re.sub("@[^/]*", f"@127.0.0.1:{self.port}", direct)

    def finish_request(self, client, _):
        # A request for encryption has eight bytes.
        while len(start := client.recv(10_000)) == 8:
            client.sendall(b"N")
        if not self.refusals:
            forward(client, start)
        elif code := self.refusals.pop(0):
            fields = f"SFATAL\0C{code}\0M{MESSAGES[code]}\0\0".encode()
            client.sendall(b"E" + (len(fields) + 4).to_bytes(4, "big") + fields)


def forward(client, start):
    address = urlsplit(SERVER)
    with suppress(OSError), socket.create_connection((address.hostname, address.port or 5432)) as server:
        receiver, data = server, start
        while data:
            receiver.sendall(data)
            sender = select.select([client, server], [], [])[0][0]
            receiver, data = server if sender is client else client, sender.recv(65_536)
