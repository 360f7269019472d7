"""A relay between a client and Postgres on 127.0.0.1. It records the round trips, and can lose an answer."""

import select
import socket
import threading
from contextlib import suppress
from urllib.parse import urlsplit


class Wire:
    def __init__(self, url):
        self.server = urlsplit(url)
        self.listener = socket.create_server(("127.0.0.1", 0))
        login = self.server.netloc.rpartition("@")[0]
        self.url = self.server._replace(netloc=f"{login}@127.0.0.1:{self.listener.getsockname()[1]}").geturl()
        # What a client has sent before each answer.
        self.trips = []
        # The next request with these bytes reaches the server. Then its connection is closed in place of the answer.
        self.loses_answer_to = None
        # The next request with these bytes never gets an answer, and its connection stays open.
        self.ignores = None
        self.is_stopped = False
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with suppress(OSError):
            while True:
                threading.Thread(target=self.relay, args=[self.listener.accept()[0]], daemon=True).start()

    def relay(self, client):
        with suppress(OSError), client, socket.create_connection((self.server.hostname, self.server.port or 5432)) as server:
            for side in client, server:
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            request = b""
            while True:
                side = select.select([client, server], [], [])[0][0]
                if not (data := side.recv(65536)) or self.is_stopped:
                    return
                if side is client:
                    if self.ignores and self.ignores in data:
                        self.ignores = None
                        continue
                    request += data
                    server.sendall(data)
                    continue
                if self.loses_answer_to and self.loses_answer_to in request:
                    self.loses_answer_to = None
                    return
                if request:
                    self.trips.append(request)
                request = b""
                client.sendall(data)

    def stop(self):
        """Nothing passes afterwards, not even on a connection that a pool is just opening."""
        self.is_stopped = True
        with suppress(OSError):
            self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
