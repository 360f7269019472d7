"""The store of a case on Redis. For a cluster's client it has two nodes, and one falls silent when the first handler begins."""

import signal
import time

from support.ports import free_port
from support.redis_server import Server
from support.waiting import wait_until

from .history import Stored
from .source import id_of

SLOTS = 16384


class OnRedis:
    def __init__(self, case):
        self.case, self.is_silent = case, False
        self.will_be_silent = "cluster" in case.client
        self.nodes = _cluster() if self.will_be_silent else [Server()]
        self.url = self.nodes[0].url

    def on_run(self):
        if self.will_be_silent:
            self.will_be_silent, self.is_silent = False, True
            self.nodes[1].process.send_signal(signal.SIGSTOP)

    def read(self, messages, history):
        names = {f"lambda-inbox|hostile|sqs|{id_of(self.case, it)}": it.name for it in messages}
        runs = sorted((run for it in history.invocations for run in it.runs if run.had_effect), key=lambda run: run.began)
        stored = Stored([(run.message.name, "write") for run in runs], set())
        if self.is_silent:
            self.is_silent = False
            self.nodes[1].process.send_signal(signal.SIGCONT)
            stored.unreachable = {name for key, name in names.items() if self.nodes[0].client.cluster("KEYSLOT", key) >= SLOTS // 2}
        stored.keys = {names[key] for key in self._keys("done:")}
        return stored

    def let_time_pass(self):
        """A visibility timeout outlasts each claim."""
        until = time.monotonic() + self.case.seconds + 1
        while self._keys("claim:") and time.monotonic() < until:
            time.sleep(0.1)

    def forget_keys(self):
        for node in self.nodes:
            node.client.flushall()

    def close(self):
        for node in self.nodes:
            node.stop()

    def _keys(self, state):
        return [key for node in self.nodes for key in node.client.scan_iter(count=1000) if (node.client.get(key) or "").startswith(state)]


def _cluster():
    bus = [str(free_port()) for _ in range(2)]
    nodes = [Server("--cluster-enabled", "yes", "--cluster-port", port) for port in bus]
    for number, node in enumerate(nodes):
        node.client.execute_command("CLUSTER", "ADDSLOTSRANGE", SLOTS // 2 * number, SLOTS // 2 * (number + 1) - 1)
    nodes[0].client.execute_command("CLUSTER", "MEET", "127.0.0.1", nodes[1].port, bus[1])
    wait_until(lambda: all(node.client.cluster("INFO")["cluster_state"] == "ok" for node in nodes))
    return nodes
