"""Checks the options that say how a record is read: its envelopes, its key, and the fields that do not count for its fingerprint."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING, Literal, NamedTuple

from ..key.fingerprint import MayDiffer
from ..key.key import Find, by_attribute

if TYPE_CHECKING:
    from ..key.strategy import KeyOption

Envelope = Literal["sns", "event_bridge"]


class Reading(NamedTuple):
    # The default key has none.
    find: Find | None
    # The attribute that is the key.
    attribute: str | None
    # Outermost first.
    envelopes: list[str]
    may_differ: MayDiffer | None
    ignores_s3_test_events: bool
    # Whether we refuse an event whose bodies a middleware has decoded.
    needs_text: bool
    # Whether a large body also gets the usual fingerprint if its key is an id that AWS has given.
    hashes_all: bool
    # Whether the Kafka records without a key are a group for each partition.
    partition_order: bool


def reading_of(
    *,
    key: KeyOption | None = None,
    attribute: str | None = None,
    unwrap: Sequence[Envelope] = (),
    may_differ: Sequence[str] = (),
    handles_s3_test_events: bool | None = None,
    partition_order: bool = True,
    mismatch: str | None = None,
    needs_text: bool = False,
) -> Reading:
    """Raises if an option is wrong. A function that decodes the bodies sets `needs_text`."""
    if key is not None and attribute:
        raise ValueError("set either key or attribute")
    if not isinstance(unwrap, (list, tuple)) or not all(name in ("sns", "event_bridge") for name in unwrap):
        raise ValueError('unwrap must list the envelopes, outermost first, such as ["sns"] or ["sns", "event_bridge"]')
    if not isinstance(may_differ, (list, tuple)):
        raise TypeError('may_differ must be a list of JSON pointers, such as ["/sentAt"]')
    if handles_s3_test_events not in (None, True, False):
        raise TypeError("handles_s3_test_events must be True or False")
    if not isinstance(partition_order, bool):
        raise TypeError("partition_order must be True or False")

    find: Find | None = partial(by_attribute, name=attribute) if attribute else None
    envelopes, ignored = list[str](unwrap), None
    if key is not None:
        from ..key.strategy import strategy_of

        find, attribute, envelope = strategy_of(key)
        envelopes += [envelope] if envelope and envelope not in envelopes else []
    if may_differ:
        from ..key.may_differ import may_differ_of

        ignored = may_differ_of(may_differ)
    reads_bodies = needs_text or key is not None or bool(unwrap)
    ignores = reads_bodies if handles_s3_test_events is None else not handles_s3_test_events
    # Two messages can share the key in an attribute, and only their text shows a mismatch.
    refuses_decoded = reads_bodies or ignores or bool(may_differ) or (bool(attribute) and mismatch == "report")
    return Reading(
        find, attribute, envelopes, ignored, ignores, needs_text=refuses_decoded, hashes_all=needs_text, partition_order=partition_order
    )
