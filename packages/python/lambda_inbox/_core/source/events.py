"""Reads the events of Kinesis, DynamoDB streams, Kafka, RabbitMQ and ActiveMQ, as the Rust library does."""

from __future__ import annotations

import base64
import hashlib
import json
import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from .item import Item, _decode, _get, _utf8, is_blank, is_nil
from .middleware import refuse_decoded

# How a record begins that the Kinesis Producer Library has packed.
MAGIC = b"\xf3\x89\x9a\xc2"

LONE_SURROGATE = re.compile("[\ud800-\udfff]")


def items_of(event: Any, partition_order: bool = True) -> list[Item] | None:
    """None if the event is from none of these sources. Empty if a person only wants parked records to run."""
    if isinstance(event, list):
        raise TypeError(
            "this event is not from SQS: it is a list; if it is from EventBridge Pipes, replace the pipe with an event source mapping"
        )
    if _get(event, "lambdaInbox") == "parked":
        return []
    if _get(event, "window") is not None and _get(event, "state") is not None:
        raise TypeError("the event is from a tumbling window, whose state the inbox cannot keep; set TumblingWindowInSeconds to 0")
    records = event["Records"] if isinstance(_get(event, "Records"), list) else []
    source = next((it["eventSource"] for it in [*records, event] if _get(it, "eventSource") is not None), None)
    arn = _text(event, "eventSourceArn")
    try:
        if source == "aws:kinesis" and records:
            return list(_kinesis(records))
        if source == "aws:dynamodb" and records:
            return [_dynamodb(record) for record in records]
        if source in ("aws:kafka", "SelfManagedKafka"):
            return [_kafka(record, arn, partition_order) for _, record in _lists(event, "records")]
        if source == "aws:rmq":
            return [_rabbitmq(message, queue, arn) for queue, message in _lists(event, "rmqMessagesByQueue")]
        if source in ("aws:mq", "aws:amq"):
            return [_activemq(message, arn) for message in _list(event.get("messages"), "messages")]
    except _Lacks as name:
        raise TypeError(f"the event is from {source}, but lacks {name}") from None
    return None


class _Lacks(Exception):
    """The event lacks this field."""


def _kinesis(records: list[Any]) -> Iterator[Item]:
    """Parts of a packed record share its eventID, also if Lambda has unpacked them. So those after the first get a number."""
    previous, number = "", 0
    seen: dict[tuple[str | None, str], int] = {}
    for record in records:
        id, kinesis = _needed(record, "eventID"), _get(record, "kinesis")
        whole = replace(_of_stream("kinesis", record), sentAt=_time(kinesis, "approximateArrivalTimestamp", 1000))
        if id != previous:
            previous, number, seen = id, 0, {}
        data = _present(kinesis, "data")
        # If the stream distributes records by itself, a producer may leave the key out.
        for group, part in _unpack(data) or [(_text(kinesis, "partitionKey"), data)]:
            equal = seen[group, part] = seen.get((group, part), -1) + 1
            attributes = {"EqualPartsBefore": str(equal)} if equal else {}
            yield replace(whole, id=f"{id}/{number}" if number else id, group=group, data=part, attributes=attributes)
            number += 1


def _dynamodb(record: Any) -> Item:
    """The body is the whole record, because the handler needs eventName too."""
    change = _get(record, "dynamodb")
    _present(change, "Keys")
    # The order of the fields must not make two groups of one item.
    group, sent_at = _json(change["Keys"], sort_keys=True), _time(change, "ApproximateCreationDateTime", 1000)
    # The time of a change may be written as 1.7E9. Node reads that as a whole number, and both must hash the same text.
    change = {name: int(it) if isinstance(it, float) and it.is_integer() else it for name, it in change.items()}
    data = _encode(_json(record | {"dynamodb": change}).encode())
    return replace(_of_stream("dynamodb", record), id=_needed(record, "eventID"), group=group, sentAt=sent_at, data=data)


def _of_stream(system: str, record: Any) -> Item:
    """The name is the second part of stream/NAME/consumer/.. and of table/NAME/stream/.."""
    arn = _needed(record, "eventSourceARN")
    queue = arn.split("/")[1] if "/" in arn else arn
    return Item(f"{system}:{queue}", queue=queue, arn=arn)


def _kafka(record: Any, arn: str | None, partition_order: bool) -> Item:
    # An offset alone is no key: a topic that is made anew starts at 0 again.
    topic, partition, offset, timestamp = (_needed(record, name) for name in ("topic", "partition", "offset", "timestamp"))
    key = _text(record, "key")
    without_key = f"{topic}-{partition}" if partition_order else None
    # A key that is no text stays in base64.
    group = (_utf8(_decode(key)) or key) if key else without_key
    # A name may stand twice. The last one counts, as in Kafka's own client.
    listed = record["headers"] if isinstance(record.get("headers"), list) else []
    last = {name: _signed_bytes(header[name]) for header in listed for name in _names(header)}
    headers = {name: _encode(value) for name, value in last.items() if value is not None}
    id = f"{partition}:{offset}:{timestamp}"
    sent_at, data = _time(record, "timestamp", 1), _text(record, "value")
    return Item(f"kafka:{topic}", id, topic, arn, group, sent_at, data, headers, attributes=_kafka_attributes(record))


def _kafka_attributes(record: Any) -> dict[str, str]:
    """With a schema registry, Lambda takes the schema's id out of the bytes."""
    key, value = record.get("keySchemaMetadata"), record.get("valueSchemaMetadata")
    given = {
        "KafkaKey": _text(record, "key"),
        "KeySchemaId": _text(key, "schemaId"),
        "KeyDataFormat": _text(key, "dataFormat"),
        "ValueSchemaId": _text(value, "schemaId"),
        "ValueDataFormat": _text(value, "dataFormat"),
    }
    return {name: text for name, text in given.items() if text is not None}


def _rabbitmq(message: Any, queue: str, arn: str | None) -> Item:
    """The key has no queue in it, because a dead letter keeps its id and is still the same message."""
    properties = _get(message, "basicProperties")
    id = _text(properties, "messageId")
    id = id if id and not is_blank(id) and not is_nil(id) else None
    return _with_headers(Item("rabbitmq", id, queue.partition("::")[0], arn, data=_text(message, "data")), properties, "headers")


def _activemq(message: Any, arn: str | None) -> Item:
    id, queue = _needed(message, "messageID"), _text(message.get("destination"), "physicalName") or ""
    item = Item("activemq", id, queue, arn, None, _time(message, "timestamp", 1), _text(message, "data"))
    # Lambda writes correlationID, and the text "null" if there is no replyTo.
    if message.get("correlationID") is not None:
        message = message | {"correlationId": message["correlationID"]}
    if message.get("replyTo") == "null":
        message = message | {"replyTo": None}
    return _with_headers(item, message, "properties")


def _with_headers(item: Item, properties: Any, own: str) -> Item:
    """Adds the standard properties that handlers look at, and the producer's own headers."""
    given = _get(properties, own)
    for fields, names in (properties, ["contentType", "correlationId", "replyTo", "type"]), (given, _names(given)):
        for name in names:
            if (text := _text(fields, name)) is not None:
                if isinstance(fields[name], float):
                    item.former_headers[name], text = text, _number(fields[name])
                value = _signed_bytes(_get(fields[name], "bytes"))
                item.headers[name] = _encode(text.encode() if value is None else value)
    return item


def _number(value: float) -> str:
    """As JavaScript writes it, because Node never sees how the event spelled it: 17.0 is 17, and 1.0E21 is 1e+21."""
    from decimal import Decimal

    # Adding zero takes the sign off -0.0.
    number = Decimal(repr(value + 0).removesuffix(".0"))
    return format(number, "f" if value == 0 or 1e-6 <= abs(value) < 1e21 else "e")


def _unpack(data: str) -> list[tuple[str | None, str]]:
    """The partition key and the data of each part. Empty if it is no packed record, or a damaged one; it then counts as one record,
    as in AWS's own client. See https://github.com/awslabs/amazon-kinesis-producer/blob/master/aggregation-format.md"""
    record = data.startswith("84ma") and _decode(data)
    if not record or record[:4] != MAGIC or hashlib.md5(record[4:-16], usedforsecurity=False).digest() != record[-16:]:
        return []
    try:
        fields = list(_protobuf(record[4:-16]))
        keys = [value.decode(errors="replace") for number, (_, value) in fields if number == 1]
        parts = [dict(_protobuf(value)) for number, (_, value) in fields if number == 3]
        return [(keys[part[1][0]], _encode(part[3][1])) for part in parts]
    except LookupError:
        return []


def _protobuf(message: bytes) -> Iterator[tuple[int, tuple[int, bytes]]]:
    """Each field's number, and its integer or its bytes. The format has no other types. Raises an IndexError if it is damaged."""
    at = 0
    while at < len(message):
        tag, at = _varint(message, at)
        integer, at = _varint(message, at)
        end = at + (integer if tag & 7 == 2 else 0)
        if tag & 7 not in (0, 2) or end > len(message):
            raise IndexError
        yield tag >> 3, (integer, message[at:end])
        at = end


def _varint(message: bytes, at: int) -> tuple[int, int]:
    value = 0
    for count, byte in enumerate(message[at : at + 10]):
        value |= (byte & 0x7F) << (7 * count)
        if byte < 0x80:
            return value, at + count + 1
    raise IndexError


def _names(fields: Any) -> list[str]:
    return [name for name in fields if not LONE_SURROGATE.search(name)] if isinstance(fields, dict) else []


def _list(value: Any, name: str) -> list[Any]:
    if not isinstance(value, list):
        raise _Lacks(name)
    return value


def _lists(event: Any, name: str) -> list[tuple[str, Any]]:
    """The entries of an object of lists, each with the name of its list."""
    if not isinstance(event.get(name), dict):
        raise _Lacks(name)
    return [(key, entry) for key in _names(event[name]) for entry in _list(event[name][key], name)]


def _text(fields: Any, name: str) -> str | None:
    """A string as it is, or the JSON of any other value. Real events have a partition as a number or as a text."""
    value = _get(fields, name)
    return value if value is None or (isinstance(value, str) and not LONE_SURROGATE.search(value)) else _json(value)


def _present(fields: Any, name: str) -> str:
    if (value := _text(fields, name)) is None:
        raise _Lacks(name)
    return value


def _needed(fields: Any, name: str) -> str:
    """For a field that AWS always sends, and never empty."""
    if is_blank(value := _present(fields, name)):
        raise _Lacks(name)
    return value


def _json(value: Any, sort_keys: bool = False) -> str:
    """Without spaces. A lone surrogate stays an escape."""
    text = json.dumps(value, separators=(",", ":"), ensure_ascii=False, sort_keys=sort_keys, default=refuse_decoded)
    return text.encode(errors="backslashreplace").decode()


def _time(fields: Any, name: str, unit: int) -> int | None:
    """Milliseconds since 1970, from a number of units with so many milliseconds."""
    try:
        milliseconds = float(_text(fields, name) or "") * unit + 0.5
    except ValueError:
        return None
    return int(milliseconds) if 1 <= milliseconds < 2**63 else None


def _signed_bytes(value: Any) -> bytes | None:
    """Java writes bytes with signs."""
    return bytes(it & 0xFF for it in value) if isinstance(value, list) and all(type(it) is int for it in value) else None


def _encode(value: bytes) -> str:
    return base64.b64encode(value).decode()
