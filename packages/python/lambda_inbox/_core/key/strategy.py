"""The values of the `key` option. Each finds the same id as the Rust strategy of the same name."""

from __future__ import annotations

import inspect
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property
from typing import Any, Union

from ..ground.json import is_text, names_of, tree_of, values_at, without_bom
from ..source.body import attributes_of, parse
from ..source.envelope import is_offloaded
from ..source.item import Permanent, text_of
from .body_hash import hash_like, is_hash_of, is_hash_of_message
from .content import by_content
from .key import PART_RULE, Find, Found, Subject, by_attribute, by_default, by_message_id, fits, system_attribute

# Separates an event's id from the name of its replay.
REPLAY = ";replay="


@dataclass(frozen=True)
class JsonPointer:
    """Uses a value in the body as the key, such as "/order/id". A numeric id keeps all its digits.

    `scope` is the namespace in which ids are unique, such as "orders", and defaults to the pointer. It is part of the stored key, so do not
    change it. Alternatively, `scope_at` points to a scope in the body, such as "/type". Ids and scopes must be 1 to 512 bytes long, contain
    no NUL, and not be blank.
    """

    pointer: str
    scope: str | None = None
    scope_at: str | None = None

    def _finder(self) -> Find:
        if self.scope is not None and self.scope_at is not None:
            raise ValueError("set either scope or scope_at")
        id_in = _reader(self.pointer)
        scope_in = None if self.scope_at is None else _reader(self.scope_at)
        scope = "" if scope_in else _checked(self.pointer if self.scope is None else self.scope)

        def find(subject: Subject) -> Found:
            try:
                tree = tree_of(without_bom(_text_in(subject)))
            except ValueError:
                raise ValueError("the body is not JSON, or it is nested too deeply") from None
            if not fits(source := scope_in(tree) if scope_in else scope):
                raise ValueError(f'its body field "{self.scope_at}" {PART_RULE}')
            return Found(source, id_in(tree), field=self.pointer, scope_from_message=source if scope_in else None, detects_resends=True)

        return find


@dataclass(frozen=True)
class Attribute:
    """Uses a message attribute as the key, including one from an SNS envelope. `scope` is as in JsonPointer, and defaults to `name`."""

    name: str
    scope: str | None = None

    def _finder(self) -> Find:
        if not isinstance(self.name, str) or not self.name.strip():
            raise ValueError("Attribute takes the name of a message attribute")
        scope = _checked(self.name if self.scope is None else self.scope)
        return lambda subject: by_attribute(subject, self.name)._replace(source=scope)


@dataclass(frozen=True)
class SnsId:
    """Uses SNS's message id as the key, scoped to its topic. The envelope is removed."""

    def _finder(self) -> Find:
        return lambda subject: Found(subject.sns.topic_arn, subject.sns.message_id, field="SNS") if subject.sns else Found("", "")


@dataclass(frozen=True)
class EventBridgeId:
    """Uses the event id as the key, scoped to its source. The envelope is removed. A replay is a duplicate unless `replays_run_again`."""

    replays_run_again: bool = False

    def _finder(self) -> Find:
        def find(subject: Subject) -> Found:
            # An id with the separator could pass for a replay.
            if not (event := subject.event_bridge) or (self.replays_run_again and REPLAY in event.id):
                raise ValueError("its envelope's id is not a valid EventBridge id")
            replay = REPLAY + event.replay_name if self.replays_run_again and event.replay_name is not None else ""
            return Found(event.source, event.id + replay, field="EventBridge")

        return find


@dataclass(frozen=True)
class DeduplicationId:
    """Uses a FIFO queue's deduplication id as the key, scoped to the queue and group.

    SQS replaces this id in the dead-letter queue, so a redrive can process a message twice. A content-based id makes the message poison,
    unless you set `asserted_unique` to state that bodies never repeat.
    """

    asserted_unique: bool = False

    def _finder(self) -> Find:
        fix, has_warned = "have the producer set a new id for each event, or set asserted_unique", False

        def find(subject: Subject) -> Found:
            nonlocal has_warned
            raw = subject.raw
            id, group = system_attribute(raw, "MessageDeduplicationId"), system_attribute(raw, "MessageGroupId")
            if not id or not group:
                raise ValueError("the message has no MessageDeduplicationId or no MessageGroupId; only FIFO queues have both")
            queue = str(raw.get("eventSourceARN") or "unknown").rpartition(":")[2]
            found = Found(f"{queue}/{group}", id, field="MessageDeduplicationId")
            hash = None if self.asserted_unique else hash_like(id)
            # SQS writes 64 hexadecimal digits. Other spellings are a producer's, and must not become dead letters.
            if hash and hash.is_hex and len(id) == 64 and is_hash_of(hash, text_of(raw) or ""):
                problem = "its MessageDeduplicationId is the SHA-256 of the body, so identical bodies would count as duplicates"
                raise ValueError(f"{problem}; {fix} if bodies never repeat")
            if hash and is_hash_of_message(hash, raw, subject.text):
                advice = (
                    "MessageDeduplicationId is a hash of the body, which does not tell identical events apart; such messages are keyed "
                    "by the id that AWS assigned, so a producer's retry after five minutes is processed again"
                )
                return found._replace(is_weak=True, advice=f"{advice}: {fix} if bodies never repeat")
            # 32 digits are usually a UUID without hyphens, and many random ids look like base64.
            if not hash or not hash.is_hex or hash.algorithm == "md5" or has_warned:
                return found
            has_warned = True
            advice = (
                "MessageDeduplicationId looks like a hash; if it is derived from the content, the second of two identical events is skipped"
            )
            return found._replace(advice=f"{advice}: {fix} if it already does")

        return find


@dataclass(frozen=True)
class MessageId:
    """The default key: the id from the sender's outbox or from a redrive, or else the id that AWS assigned.

    `ignoring_attributes` ignores the first two, which an untrusted sender could forge, so their copies are processed twice.

    With `with_content`, the key on Kinesis, Kafka and RabbitMQ is a hash of the record's id and content. Two different records with the
    same id are then both processed, and RabbitMQ messages need no id, but two identical messages without an id count as one.
    """

    ignoring_attributes: bool = False
    with_content: bool = False

    def _finder(self) -> Find | None:
        find = by_message_id if self.ignoring_attributes else None
        if not self.with_content:
            return find
        return lambda subject: by_content(subject) or (find or by_default)(subject)


class KeyContent:
    """The argument of a custom key function. `text` is the body without its envelopes, and `attributes` includes those from SNS."""

    def __init__(self, subject: Subject) -> None:
        self._subject = subject
        self.text, self.record, self.attributes = subject.text, subject.record, attributes_of(subject.record)
        self.sns, self.event_bridge = subject.sns, subject.event_bridge

    @cached_property
    def body(self) -> Any:
        """The parsed JSON, before schema validation."""
        return parse(_text_in(self._subject))


@dataclass(frozen=True)
class Custom:
    """Uses your function's result as the key, within `scope`. The function must return the same id for every copy of a message.

    If it raises or returns None, the message is poison.
    """

    scope: str
    function: Callable[[KeyContent], str | int | uuid.UUID | None]

    def _finder(self) -> Find:
        if not callable(self.function) or inspect.iscoroutinefunction(self.function):
            raise TypeError("Custom takes a scope and a regular function, not an async one")
        _checked(self.scope)

        def find(subject: Subject) -> Found:
            try:
                id: object = self.function(KeyContent(subject))
            except Permanent:
                raise
            except Exception as error:  # noqa: BLE001 - it is the user's code, and the text may quote the body
                raise ValueError(f"the key function raised {type(error).__name__}; raise Permanent to log a reason") from None
            if not isinstance(id, (str, int, uuid.UUID)) or isinstance(id, bool):
                what = "nothing" if id is None else f"a value of type {type(id).__name__}"
                raise ValueError(f"the key function returned {what}; return a string or an integer")  # noqa: TRY004 - it is poison
            return Found(self.scope, id if isinstance(id, str) else str(id), field="the key function", detects_resends=True)

        return find


KeyOption = Union[str, JsonPointer, Attribute, SnsId, EventBridgeId, DeduplicationId, MessageId, Custom]


def strategy_of(key: KeyOption) -> tuple[Find | None, str | None, str | None]:
    """How the id is found, the attribute that is the key, and the envelope whose id is the key."""
    key = JsonPointer(key) if isinstance(key, str) else key
    if not isinstance(key, (JsonPointer, Attribute, SnsId, EventBridgeId, DeduplicationId, MessageId, Custom)):
        raise TypeError(
            'key must be a JSON pointer such as "/order/id", JsonPointer(pointer, scope), Attribute(name, scope), '
            "Custom(scope, function), SnsId(), EventBridgeId(), DeduplicationId() or MessageId()"
        )
    envelope = "sns" if isinstance(key, SnsId) else "event_bridge" if isinstance(key, EventBridgeId) else None
    return key._finder(), key.name if isinstance(key, Attribute) else None, envelope


def _reader(pointer: str) -> Callable[[Any], str]:
    """A text is taken after its escapes are decoded, and a number digit by digit."""
    if (names := names_of(pointer)) is None:
        raise ValueError(f'"{pointer}" is not a JSON pointer; a valid one looks like /order/id, with ~0 for ~ and ~1 for / in a name')
    field = f'its body field "{pointer}"'

    def read(tree: Any) -> str:
        if not (values := values_at(tree, names)):
            raise ValueError(f"{field} is missing; check the key option, and that the producer sets this field")
        if len(values) > 1:
            raise ValueError(f"{field} occurs more than once in its object")
        if not isinstance(values[0], bytes) and not is_text(values[0]):
            raise ValueError(f"{field} is neither a valid string nor a number")
        return values[0].decode() if isinstance(values[0], bytes) else str(values[0])

    return read


def _text_in(subject: Subject) -> str:
    if subject.text is None or is_offloaded(subject.text, subject.raw):
        raise Permanent("the key cannot be read from the body")
    return subject.text


def _checked(scope: object) -> str:
    if not isinstance(scope, str) or not fits(scope):
        raise ValueError(f'the key\'s scope, a name such as "orders", {PART_RULE}')
    return scope
