"""The handlers of stored/test_released_keys.py."""

import json

from lambda_inbox import Attribute, Custom, DeduplicationId, EventBridgeId, JsonPointer, MessageId, SnsId, create_inbox
from lambda_inbox.connect import connect


def printing_key(**options):
    return create_inbox("payments", connect, **options).handler(
        lambda message, _: print(json.dumps([message.key.source, message.key.id, message.idempotency_key]))
    )


def unwrapping(key):
    return printing_key(unwrap=["sns", "event_bridge"], key=key)


by_message = unwrapping(MessageId(ignoring_attributes=True))
by_scope = unwrapping(JsonPointer("/id", scope_at="/kind"))
by_attribute = unwrapping(Attribute("ref", scope="refs"))
by_sns = unwrapping(SnsId())
by_event = unwrapping(EventBridgeId(replays_run_again=True))
by_deduplication = unwrapping(DeduplicationId(asserted_unique=True))
by_function = unwrapping(Custom("own", lambda content: f"{content.body['id']}+{content.attributes['ref']}"))
by_source = printing_key(json=False)
by_header = printing_key(json=False, attribute="ref")
comparing = printing_key(key="/id", may_differ=["/at"])

inbox = create_inbox("payments", connect, json=False)


@inbox.handler
def publishing(message, tx):
    inbox.publish(tx, "arn:aws:sqs:eu-central-1:111122223333:invoices.fifo", message.body, group="shop")
