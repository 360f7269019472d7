"""Debian's ActiveMQ with one queue, over STOMP. The broker gives each message its id."""

from __future__ import annotations

from contextlib import ExitStack, suppress
from queue import Empty, SimpleQueue

import stomp
from broker import HOST, NAME, PATIENCE_S, WAIT_S, Item, message, private_folder, start_server
from stomp.utils import Frame

PORT = 61613
HOME = "/usr/share/activemq"
QUEUE = f"/queue/{NAME}"
# These headers are STOMP's and the broker's. All others are the producer's.
STANDARD = {"ack", "content-length", "destination", "expires", "message-id", "priority", "redelivered", "subscription", "timestamp"}


class Listener(stomp.ConnectionListener):
    def __init__(self) -> None:
        self.messages: SimpleQueue[Frame] = SimpleQueue()
        self.receipts: SimpleQueue[Frame] = SimpleQueue()

    def on_message(self, frame: Frame) -> None:
        self.messages.put(frame)

    def on_receipt(self, frame: Frame) -> None:
        self.receipts.put(frame)


class ActiveMq:
    def __init__(self, cleanup: ExitStack) -> None:
        folder = private_folder(cleanup)
        java = ["java", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", f"-Dactivemq.home={HOME}", f"-Dactivemq.base={folder}"]
        broker = f"broker:(stomp://{HOST}:{PORT})?persistent=false&useJmx=false"
        start_server(cleanup, folder, [*java, "-jar", f"{HOME}/bin/activemq.jar", "start", broker], {}, PORT)
        self.open = 0
        self.frames: list[Frame] = []
        self.connect()
        cleanup.callback(self.disconnect)

    def connect(self) -> None:
        self.listener = Listener()
        self.connection = stomp.Connection12([(HOST, PORT)], auto_decode=False)
        self.connection.set_listener("bridge", self.listener)
        self.connection.connect(wait=True)
        self.connection.subscribe(QUEUE, id="lambda", ack="client-individual")

    def disconnect(self) -> None:
        self.connection.disconnect()

    def send(self, items: list[Item]) -> None:
        for item in items:
            headers = {name: bytes(value).decode() for name, value in item["headers"]}
            self.connection.send(QUEUE, bytes(item["body"] or []), headers=headers)
        self.open += len(items)

    def receive(self, most: int) -> list[Item]:
        self.frames = []
        with suppress(Empty):
            while len(self.frames) < most:
                self.frames.append(self.listener.messages.get(timeout=WAIT_S))
        return [item_of(frame) for frame in self.frames]

    def acknowledge(self) -> None:
        for frame in self.frames:
            self.connection.ack(frame.headers["ack"], receipt="acknowledged")
        for _ in self.frames:
            self.listener.receipts.get(timeout=PATIENCE_S)
        self.open -= len(self.frames)

    def rewind(self) -> None:
        self.disconnect()
        self.connect()

    def is_drained(self) -> bool:
        return self.open == 0


def item_of(frame: Frame) -> Item:
    headers = {name: value.encode() for name, value in frame.headers.items() if name not in STANDARD}
    return message(frame.headers["message-id"], frame.body, headers, int(frame.headers["timestamp"]))
