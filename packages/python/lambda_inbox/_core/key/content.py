"""An id for records whose source may repeat an id, or give none."""

from __future__ import annotations

import hashlib

from .key import Found, Subject

# RabbitMQ changes headers whose names begin like this between two deliveries.
OF_THE_BROKER = ("x-delivery-count", "x-acquired-count", "x-death", "x-first-death-", "x-last-death-")


def by_content(subject: Subject) -> Found | None:
    """A hash of what is the same in each delivery. None if the source never repeats an id."""
    item = subject.item
    if not item or not item.source.startswith(("kinesis:", "kafka:", "rabbitmq")):
        return None
    id, parts = item.id or "", [item.queue, item.data]
    # The number behind the slash depends on where the batch begins.
    parts += [id.partition("/")[0], item.group, item.attributes.get("EqualPartsBefore")] if item.source.startswith("kinesis:") else [id]
    if "KafkaKey" in item.attributes:
        parts.append(item.attributes["KafkaKey"])
    if not id:
        parts += [part for header in sorted(item.headers.items()) if not header[0].startswith(OF_THE_BROKER) for part in header]
    encoded = ((part or "").encode() for part in parts)
    digest = hashlib.sha256(b"".join(b"%d:%b" % (len(part), part) for part in encoded)).hexdigest()
    return Found(item.source, digest, detects_resends=item.source.startswith("rabbitmq"))
