"""The function that the recipes switch to, or poll for. It is there once for each kind of key."""

from lambda_inbox import DeduplicationId, create_inbox
from lambda_inbox.connect import connect


def pay(payment, tx):
    tx.execute("INSERT INTO payment (id, account) VALUES (%(id)s, %(account)s)", payment)


def keyed_by(**options):
    return create_inbox("payments", connect, **options).handler(lambda message, tx: pay(message.body, tx))


handler = keyed_by(key="/id")
message = keyed_by()
attribute = keyed_by(attribute="event")
deduplication = keyed_by(key=DeduplicationId())
