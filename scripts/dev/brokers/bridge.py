"""Starts a broker, and does what standard input says. Run it with scripts/dev/broker.

A command is one line of JSON, such as ["receive", 10], and gets one line of JSON as its answer.

    ["send", ITEMS]
    ["receive", MOST]   the next batch; it is empty only if everything is acknowledged
    ["acknowledge"]     the last batch is done
    ["rewind"]          what a restart of the poller does: all that is not acknowledged comes again
    ["rebalance"]       Kafka only: one more poller joins the group
"""

from __future__ import annotations

import json
import signal
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from typing import Any

from broker import PATIENCE_S, Broker, Item
from broker_activemq import ActiveMq
from broker_kafka import Kafka
from broker_rabbitmq import RabbitMq

BROKERS: dict[str, Callable[[ExitStack], Broker]] = {"kafka": Kafka, "rabbitmq": RabbitMq, "activemq": ActiveMq}


def main() -> None:
    # Ctrl-C ends our caller, and so our input. We then clean up as usual.
    signal.signal(signal.SIGINT, lambda *_: None)
    with ExitStack() as cleanup:
        broker = BROKERS[sys.argv[1]](cleanup)
        for line in sys.stdin:
            print(json.dumps(run(broker, *json.loads(line))), flush=True)


def run(broker: Broker, command: str, argument: Any = None) -> list[Item]:
    if command == "receive":
        return next_batch(broker, argument)
    if command == "send":
        broker.send(argument)
    elif command == "acknowledge":
        broker.acknowledge()
    elif command == "rewind":
        broker.rewind()
    elif command == "rebalance" and isinstance(broker, Kafka):
        broker.rebalance()
    else:
        sys.exit(f"this broker has no command {command}")
    return []


def next_batch(broker: Broker, most: int) -> list[Item]:
    until = time.monotonic() + PATIENCE_S
    while time.monotonic() < until:
        batch = broker.receive(most)
        if batch or broker.is_drained():
            return batch
    sys.exit("the broker has messages that are not acknowledged, but delivers none")


if __name__ == "__main__":
    main()
