"""Debian's RabbitMQ with one classic queue, which never gives a message up."""

from __future__ import annotations

from contextlib import ExitStack

import pika
from broker import HOST, NAME, PATIENCE_S, WAIT_S, Item, message, private_folder, start_server

PORT = 5672


class RabbitMq:
    def __init__(self, cleanup: ExitStack) -> None:
        folder = private_folder(cleanup)
        (folder / "plugins").write_text("[].")
        (folder / "rabbitmq.conf").write_text(f"listeners.tcp.1 = {HOST}:{PORT}\nhandshake_timeout = {PATIENCE_S * 1000}\n")
        variables = {
            # Nothing of the system's own RabbitMQ is read or written.
            "RABBITMQ_CONF_ENV_FILE": str(folder / "none"),
            "RABBITMQ_ADVANCED_CONFIG_FILE": str(folder / "none.config"),
            "RABBITMQ_CONFIG_FILE": str(folder / "rabbitmq.conf"),
            "RABBITMQ_ENABLED_PLUGINS_FILE": str(folder / "plugins"),
            "RABBITMQ_MNESIA_BASE": str(folder / "data"),
            "RABBITMQ_LOG_BASE": str(folder),
            "RABBITMQ_LOGS": "-",
            "RABBITMQ_NODENAME": "rabbit@localhost",
            "ERL_EPMD_ADDRESS": HOST,
            # One scheduler that does not spin while it waits leaves the processor to the function.
            "ERL_FLAGS": "+S 1 +sbwt none +sbwtdcpu none +sbwtdio none -kernel inet_dist_use_interface {127,0,0,1}",
        }
        start_server(cleanup, folder, ["/usr/lib/rabbitmq/bin/rabbitmq-server"], variables, PORT)
        self.open = 0
        self.tags: list[int] = []
        self.connect()

    def connect(self) -> None:
        address = pika.ConnectionParameters(HOST, PORT, heartbeat=0, socket_timeout=PATIENCE_S, stack_timeout=PATIENCE_S)
        self.connection = pika.BlockingConnection(address)
        self.channel = self.connection.channel()
        self.channel.queue_declare(NAME, durable=True, arguments={"x-queue-type": "classic"})
        self.channel.confirm_delivery()

    def send(self, items: list[Item]) -> None:
        for item in items:
            headers = {name: bytes(value) for name, value in item["headers"]}
            properties = pika.BasicProperties(message_id=item["id"], headers=headers)
            self.channel.basic_publish("", NAME, bytes(item["body"] or []), properties, mandatory=True)
        self.open += len(items)

    def receive(self, most: int) -> list[Item]:
        batch: list[Item] = []
        self.tags = []
        while len(batch) < most:
            delivery, properties, body = self.channel.basic_get(NAME)
            if delivery is None:
                self.connection.sleep(WAIT_S)
                break
            self.tags.append(delivery.delivery_tag)
            batch.append(message(properties.message_id, body, properties.headers or {}, sent_at=0))
        return batch

    def acknowledge(self) -> None:
        for tag in self.tags:
            self.channel.basic_ack(tag)
        self.open -= len(self.tags)

    def rewind(self) -> None:
        self.connection.close()
        self.connect()

    def is_drained(self) -> bool:
        return self.open == 0
