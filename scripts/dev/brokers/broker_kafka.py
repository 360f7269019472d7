"""Kafka: librdkafka's mock cluster, which speaks Kafka's protocol on 127.0.0.1, and ordinary clients.

It has partitions, consumer groups and committed offsets. It keeps the last 5 MB of each partition, in memory.
"""

from __future__ import annotations

import sys
import time
from contextlib import ExitStack

from broker import NAME, PATIENCE_S, WAIT_S, Item
from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

ERRORS_ONLY = {"log_level": 3}
GROUP = {
    "group.id": "lambda",
    "auto.offset.reset": "earliest",
    "enable.auto.commit": False,
    "fetch.wait.max.ms": 10,
    # A rebalance of the mock cluster takes almost this long.
    "session.timeout.ms": 6000,
    "heartbeat.interval.ms": 500,
}
# A commit gets these if the group has changed meanwhile.
REBALANCED = (KafkaError.REBALANCE_IN_PROGRESS, KafkaError.ILLEGAL_GENERATION, KafkaError.UNKNOWN_MEMBER_ID, KafkaError._ASSIGNMENT_LOST)


class Kafka:
    def __init__(self, cleanup: ExitStack) -> None:
        self.cleanup = cleanup
        # The cluster lives as long as this client. Asking for the topic creates it, with four partitions.
        self.producer = Producer({"test.mock.num.brokers": 1, "enable.idempotence": True, **ERRORS_ONLY})
        cluster = self.producer.list_topics(NAME, timeout=PATIENCE_S)
        self.servers = ",".join(f"{it.host}:{it.port}" for it in cluster.brokers.values())
        self.partitions = list(cluster.topics[NAME].partitions)
        # The first one has received the last batch.
        self.pollers = [self.join()]
        self.batch: list[Item] = []

    def join(self) -> Consumer:
        poller = Consumer({"bootstrap.servers": self.servers, **GROUP, **ERRORS_ONLY})
        self.cleanup.callback(poller.close)
        poller.subscribe([NAME])
        return poller

    def send(self, items: list[Item]) -> None:
        for item in items:
            body = None if item["body"] is None else bytes(item["body"])
            headers = [(name, bytes(value)) for name, value in item["headers"]]
            self.producer.produce(NAME, body, item["key"], headers=headers, on_delivery=check_delivery)
            self.producer.poll(0)
        if self.producer.flush(PATIENCE_S):
            sys.exit("Kafka has not taken every record")

    def receive(self, most: int) -> list[Item]:
        self.pollers.append(self.pollers.pop(0))
        self.batch = [item_of(record) for record in self.pollers[0].consume(most, WAIT_S)]
        return self.batch

    def acknowledge(self) -> None:
        ends = {item["partition"]: item["offset"] + 1 for item in self.batch}
        try:
            self.pollers[0].commit(offsets=[TopicPartition(NAME, *end) for end in ends.items()], asynchronous=False)
        except KafkaException as error:
            if error.args[0].code() not in REBALANCED:
                raise
            self.rewind()

    def rewind(self) -> None:
        # A partition that is assigned without an offset starts at the one that the broker has for the group.
        for poller in self.pollers:
            poller.assign([TopicPartition(NAME, it.partition) for it in poller.assignment()])

    def rebalance(self) -> None:
        self.pollers.append(self.join())
        until = time.monotonic() + PATIENCE_S
        while not self.is_shared():
            if time.monotonic() > until:
                sys.exit("the group has not shared out its partitions")
            for poller in self.pollers:
                poller.poll(WAIT_S)
        # A poller takes part in a rebalance only while it polls, and we have dropped what that returned.
        self.rewind()

    def is_shared(self) -> bool:
        shares = [len(poller.assignment()) for poller in self.pollers]
        return all(shares) and sum(shares) == len(self.partitions)

    def is_drained(self) -> bool:
        poller = self.pollers[0]
        committed = poller.committed([TopicPartition(NAME, it) for it in self.partitions], PATIENCE_S)
        return all(max(it.offset, 0) == poller.get_watermark_offsets(it, PATIENCE_S)[1] for it in committed)


def check_delivery(error: KafkaError | None, _record: Message) -> None:
    if error:
        raise KafkaException(error)


def item_of(record: Message) -> Item:
    if record.error():
        raise KafkaException(record.error())
    key, body = record.key(), record.value()
    return Item(
        partition=record.partition(),
        offset=record.offset(),
        key=None if key is None else key.decode(),
        id=None,
        body=None if body is None else list(body),
        headers=[(name, list(value)) for name, value in record.headers() or []],
        sent_at=record.timestamp()[1],
    )
