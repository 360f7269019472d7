"""Events of the sources other than SQS, and a consumer that writes what its handler sees into a journal."""

import base64
import hashlib
import time
import unittest

from support import Consumer, Database

PLAIN = [("node", "pg"), ("python", "psycopg")]
WAKE_UP = {"lambdaInbox": "parked"}
STREAM = "arn:aws:kinesis:eu-west-1:111122223333:stream/orders"
TIME = int(time.time()) * 1000 - 750

JOURNAL = """
CREATE TABLE journal (position serial, seen json);
CREATE TABLE refused (id text);
CREATE FUNCTION book(hex text) RETURNS int LANGUAGE plpgsql AS $$
DECLARE
    seen json := convert_from(decode(hex, 'hex'), 'UTF8');
BEGIN
    IF EXISTS (SELECT FROM refused WHERE id = seen->>'messageId') THEN
        RAISE 'the card was declined';
    END IF;
    INSERT INTO journal (seen) VALUES (seen);
    RETURN 1;
END $$
"""


class WithJournal(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.database = Database()
        cls.addClassCleanup(cls.database.drop)
        cls.sql = cls.database.connection.execute
        cls.sql(JOURNAL)

    def setUp(self):
        self.sql("DELETE FROM journal; DELETE FROM refused; DELETE FROM lambda_inbox.inbox; DELETE FROM lambda_inbox.inbox_parked")

    def start(self, language, client, options=None, patience="300", url=None, function=None, overtake="on"):
        variables = {"LAMBDA_INBOX_PARK_AFTER_S": patience, "LAMBDA_INBOX_OVERTAKE": overtake}
        consumer = Consumer(language, client, url or self.database.url, options, function, program="journal", variables=variables)
        self.addCleanup(consumer.stop)
        return consumer

    def succeeds(self, consumer, event, **options):
        self.assertEqual(consumer.invoke(event, **options), {"batchItemFailures": []}, consumer.logged())

    def fails(self, consumer, event, text="the whole batch comes again", **options):
        self.assertIn(text, (consumer.invoke(event, **options) or {}).get("error", ""), consumer.logged())

    def refuse(self, *ids):
        self.sql("DELETE FROM refused")
        self.sql("INSERT INTO refused SELECT unnest(%s::text[])", [list(ids)])

    def journal(self):
        return [seen for (seen,) in self.sql("SELECT seen FROM journal ORDER BY position")]

    def booked(self):
        return [seen["messageId"] for seen in self.journal()]

    def rows(self, columns="message_id, status, failures"):
        return self.sql(f"SELECT {columns} FROM lambda_inbox.inbox_parked ORDER BY position").fetchall()

    def make_due(self):
        self.sql("UPDATE lambda_inbox.inbox_parked SET status = 'due' WHERE status = 'parked'")


def encode(data):
    return base64.b64encode(data.encode() if isinstance(data, str) else data).decode()


def kinesis(*records):
    """Each record is its id, its partition key and its data."""
    return {
        "Records": [
            {
                "eventSource": "aws:kinesis",
                "eventID": id,
                "eventSourceARN": STREAM,
                "kinesis": {"partitionKey": key, "data": encode(data), "approximateArrivalTimestamp": TIME / 1000},
            }
            for id, key, data in records
        ]
    }


def packed(*parts):
    """Packs partition keys with their data, as the Kinesis Producer Library does."""

    def varint(value):
        return bytes([value]) if value < 128 else bytes([value % 128 + 128]) + varint(value // 128)

    def field(number, value):
        return varint(8 * number + 2) + varint(len(value)) + value

    message = b"".join(field(1, key.encode()) for key, _ in parts)
    message += b"".join(field(3, b"\x08" + varint(index) + field(3, data.encode())) for index, (_, data) in enumerate(parts))
    return b"\xf3\x89\x9a\xc2" + message + hashlib.md5(message).digest()


def kafka(*records):
    """Each record is its fields that differ from the usual ones."""
    usual = {"topic": "orders", "partition": 2, "timestamp": TIME, "value": encode("{}")}
    return {"eventSource": "aws:kafka", "records": {"orders-2": [usual | {"offset": n} | it for n, it in enumerate(records)]}}


def rabbitmq(*messages):
    """Each message is its properties and its data."""
    listed = [{"basicProperties": {"priority": None} | properties, "data": encode(data)} for properties, data in messages]
    return {"eventSource": "aws:rmq", "rmqMessagesByQueue": {"orders::/": listed}}


def activemq(id, **fields):
    message = {"messageID": id, "timestamp": TIME, "data": encode("{}"), "destination": {"physicalName": "orders"}}
    return {"eventSource": "aws:mq", "messages": [message | fields]}
