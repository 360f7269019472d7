"""Messages for other services. They are stored in the user's transaction, and sent after it has committed.

Many functions publish nothing, so the modules that do the work are loaded at their first use.
"""

from __future__ import annotations

import os
import re
from collections import deque
from collections.abc import Mapping
from contextlib import suppress
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from .publish import Published, Run
    from .relay import Log, Transaction

# A program may publish and never call `send`. What we do not remember waits for the relay.
REMEMBERED_MAX = 20_000

LINEAGE = r"(?<![^; ])Lineage=[^; ]*"


def trace_header_for(record_header: str, batch_size: int) -> str:
    """Returns the X-Ray header for what a message's handler publishes. If it is empty, `publish` uses the invocation's header.

    Lambda's recursive loop detection counts invocations in the `Lineage` field, which it raises only in the invocation's header. So that
    field is copied, but only for a batch of one. AWS does not document the count of a batch that mixes several chains of messages, and
    another chain's count could stop a workflow that is not a loop.
    """
    if not record_header or batch_size != 1 or not (raised := re.search(LINEAGE, os.environ.get("_X_AMZN_TRACE_ID", ""))):
        return record_header
    if old := re.search(LINEAGE, record_header):
        return record_header.replace(old[0], raised[0], 1)
    return f"{record_header.rstrip(';')};{raised[0]}"


class Outbox:
    def __init__(self, *, sqs: Any = None, sns: Any = None, log: Log, is_traced: bool = False, creates_clients: bool = False) -> None:
        self._clients = {"sqs": sqs, "sns": sns}
        self._log = log
        self._is_traced = is_traced
        self._creates_clients = creates_clients
        self._published: deque[Published] = deque(maxlen=REMEMBERED_MAX)
        self._has_warned = False
        for service, client in self._clients.items():
            model = getattr(getattr(client, "meta", None), "service_model", None)
            if client is not None and getattr(model, "service_name", None) != service:
                raise TypeError(f'the option {service} takes boto3.client("{service}")')

    async def publish(
        self, run: Run, destination: str, body: object, options: Mapping[str, Any] | None = None, trace: str | None = None
    ) -> str:
        """Stores a message in the transaction of `run`, and returns the id that its receiver sees. `trace` is X-Ray's header."""
        from .publish import publish

        trace = trace or os.environ.get("_X_AMZN_TRACE_ID")
        published = await publish(run, destination, body, trace, self._is_traced, **(options or {}))
        self._published.append(published)
        return published.id

    async def send(self, transaction: Transaction, ends: float | None = None, *, is_async: bool = False) -> None:
        """Sends what was published since the last call and has committed. It never raises, because the relay sends what is left.

        The function's time is up at `ends`, by clock.now(). With `is_async`, an event loop goes on while we wait.
        """
        try:
            if published := self._take_sendable():
                from ..ground.aws import deadline
                from .relay import NOTE, Relay

                self._published += await Relay(self._clients, self._log, deadline(ends, NOTE), is_async).send(transaction, published)
        except Exception as error:  # noqa: BLE001 - nothing here may fail a batch that has committed
            self._log("warn", "messages stay in the outbox until the relay's next scheduled run", {"reason": str(error)})

    def _take_sendable(self) -> list[Published]:
        """A client of another region would send to the queue with the same name there."""
        sendable = []
        # Other threads may publish and send meanwhile.
        with suppress(IndexError):
            while published := self._published.popleft():
                address = published.address
                client = self._clients[address.service]
                if client is None and self._creates_clients and address.region == os.environ.get("AWS_REGION"):
                    from ..ground.aws import client_of

                    client = self._clients[address.service] = client_of(address.service, address.region)
                if client is not None and client.meta.region_name == address.region:
                    sendable.append(published)
                elif not self._has_warned:
                    self._has_warned = True
                    fix = f"to send them immediately, set the option {address.service} to a client for {address.region}"
                    self._log("warn", f"messages stay in the outbox until the relay sends them: {fix}", {"destination": address.arn})
        return sendable
