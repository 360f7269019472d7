"""A private Redis server, and a proxy that can disturb the way to it."""

import os
import socket
import subprocess
import tempfile
import threading
from contextlib import suppress

import redis

from support import find_program
from support.ports import free_port, listen
from support.waiting import wait_until


class Server:
    """The variable REDIS_SERVER names the program, which may be Valkey's."""

    def __init__(self, *options):
        program = os.environ.get("REDIS_SERVER") or find_program("redis-server", "valkey-server")
        self.port, self.folder = free_port(), tempfile.TemporaryDirectory()
        self.url = f"redis://127.0.0.1:{self.port}"
        command = [program, "--bind", "127.0.0.1", "--port", str(self.port), "--save", "", "--dir", self.folder.name, *options]
        self.process = subprocess.Popen(command, stdout=subprocess.DEVNULL)
        self.client = redis.Redis.from_url(self.url, decode_responses=True, protocol=2)
        wait_until(self.client.ping, "Redis answers", redis.ConnectionError)

    def stop(self):
        self.client.close()
        self.process.kill()
        self.process.wait()
        self.folder.cleanup()


def start_cluster(keep):
    """Two nodes, of which the first has the slots below 8192. `keep` gets each, and returns it."""
    bus = [str(free_port()) for _ in range(2)]
    # By default, one node would declare the whole cluster down after the other has been silent for 15 s.
    nodes = [keep(Server("--cluster-enabled", "yes", "--cluster-port", port, "--cluster-node-timeout", "120000")) for port in bus]
    for number, node in enumerate(nodes):
        node.client.execute_command("CLUSTER", "ADDSLOTSRANGE", 8192 * number, 8192 * number + 8191)
    nodes[0].client.execute_command("CLUSTER", "MEET", "127.0.0.1", nodes[1].port, bus[1])
    wait_until(lambda: all(node.client.cluster("INFO")["cluster_state"] == "ok" for node in nodes))
    return nodes


class Proxy:
    """Counts the scripts that a client sends. With that count, `decide` says what happens to the bytes that have arrived:

    "hold" keeps them back, "lose the answer" passes them on and cuts the connection, "cut" only cuts it, and None passes them on."""

    def __init__(self, server, decide):
        self.server, self.decide, self.scripts, self.pipelines = server, decide, 0, 0
        self.listener = listen()
        self.url = f"redis://127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with suppress(OSError):
            while True:
                threading.Thread(target=self.forward, args=[self.listener.accept()[0]], daemon=True).start()

    def forward(self, client):
        is_lost, held = threading.Event(), b""
        with suppress(OSError), client, socket.create_connection(("127.0.0.1", self.server.port)) as server:
            threading.Thread(target=self.answer, args=[server, client, is_lost], daemon=True).start()
            while data := client.recv(1 << 20):
                held += data
                scripts = data.upper().count(b"\r\nEVAL\r\n")
                self.scripts += scripts
                decision = self.decide(self.scripts) if scripts else None
                if decision == "cut":
                    break
                if decision == "lose the answer":
                    is_lost.set()
                if decision != "hold":
                    self.pipelines += scripts > 0
                    server.sendall(held)
                    held = b""
            server.shutdown(socket.SHUT_RDWR)

    def answer(self, server, client, is_lost):
        with suppress(OSError):
            while (data := server.recv(1 << 20)) and not is_lost.is_set():
                client.sendall(data)
            client.shutdown(socket.SHUT_RDWR)

    def stop(self):
        with suppress(OSError):
            self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
