//! A decoded record: the typed body and everything that came with it.

use super::body;
use crate::envelope::{EventBridgeEnvelope, SnsEnvelope, Unwrapped};
use crate::source::raw::RawRecord;
use crate::source::stream_record::{KAFKA_KEY, decode};
use aws_lambda_events::sqs::{SqsMessage, SqsMessageAttribute};
use lambda_inbox_store::{Consumer, Entry, Fingerprint, Key, Status};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::time::Instant;
use uuid::Uuid;

/// The namespace of idempotency keys. Changing it would make remote services run requests twice.
const IDEMPOTENCY_KEYS: Uuid = Uuid::from_u128(0x6c61_6d62_6461_5d69_8e62_6f78_0000_0001);

/// One message as the handler sees it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Message<T> {
    /// The decoded body.
    pub body: T,
    entry: Arc<Entry>,
    record: Arc<RawRecord>,
    content: Arc<Unwrapped>,
    receives: u32,
    handler_deadline: Option<Instant>,
}

impl<T> Message<T> {
    pub(crate) fn new(
        body: T,
        entry: Arc<Entry>,
        record: Arc<RawRecord>,
        content: Arc<Unwrapped>,
        receives: u32,
        handler_deadline: Option<Instant>,
    ) -> Self {
        Self {
            body,
            entry,
            record,
            content,
            receives,
            handler_deadline,
        }
    }

    /// A message for unit tests of your own functions, without a database or an event. Its MessageId and key are
    /// `test-message`.
    ///
    /// ```
    /// use lambda_inbox::Message;
    ///
    /// fn label(order: &Message<String>) -> String {
    ///     format!("{} ({})", order.body, order.message_id())
    /// }
    ///
    /// assert_eq!(label(&Message::for_test("two books".to_owned())), "two books (test-message)");
    /// ```
    pub fn for_test(body: T) -> Self {
        let mut record = SqsMessage::default();
        record.message_id = Some("test-message".to_owned());
        Self::for_test_with(record, body)
    }

    /// Like [`Message::for_test`], with the MessageId, the attributes and the receive count of `record`.
    #[expect(clippy::expect_used, reason = "the names are constants")]
    pub fn for_test_with(record: SqsMessage, body: T) -> Self {
        let record = RawRecord::from(record);
        let id = record.message_id.as_deref().unwrap_or_default();
        let key = Key::new("sqs", id).or_else(|_| Key::new("sqs", "test-message"));
        Self {
            body,
            entry: Arc::new(Entry {
                consumer: Consumer::new("test").expect("a name"),
                key: key.expect("a key"),
                sent_at: record.sent_at,
                status: Status::Processed,
                fingerprint: Fingerprint::of_body(record.body.as_deref().unwrap_or_default()),
                legacy: None,
                transport_message_id: id.into(),
            }),
            receives: record.receive_count.get(),
            record: Arc::new(record),
            content: Arc::default(),
            handler_deadline: None,
        }
    }

    /// The SQS MessageId of this delivery. A redrive from a dead-letter queue changes it. For other sources it is the id of the
    /// default key.
    pub fn message_id(&self) -> &str {
        self.record.message_id.as_deref().unwrap_or_default()
    }

    /// The key by which the inbox identifies the message.
    pub fn key(&self) -> &Key {
        &self.entry.key
    }

    pub(crate) fn raw(&self) -> &RawRecord {
        &self.record
    }

    pub(crate) fn entry(&self) -> &Arc<Entry> {
        &self.entry
    }

    /// A UUID for remote services that take an idempotency key. It is the same for every delivery of this message to
    /// this consumer, and depends only on the consumer's name and the key.
    ///
    /// With the default key, a redrive from the dead-letter queue changes it, because it changes the MessageId. Use a key
    /// from the producer if the remote service moves money. And look up how long that service remembers keys.
    pub fn idempotency_key(&self) -> String {
        idempotency_key(&self.entry).to_string()
    }

    /// How often SQS has delivered the message, including this time; 1 if the record does not say. Receives that never
    /// reached the function count too. For other sources it is one more than the record's failures.
    pub fn receive_count(&self) -> NonZeroU32 {
        NonZeroU32::new(self.receives).unwrap_or(NonZeroU32::MIN)
    }

    /// When the source took the message. For Kafka and ActiveMQ it is usually the producer's time; RabbitMQ has none.
    pub fn sent_at(&self) -> Option<SystemTime> {
        self.record.sent_at
    }

    /// The message group: the unit of order on FIFO queues, the tenant on fair queues. On streams it is the partition key,
    /// the item's key, or Kafka's key. On SQS we keep a group's order only if the queue's ARN ends in `.fifo`.
    pub fn group_id(&self) -> Option<&str> {
        self.record.group_id.as_deref()
    }

    /// The key of a Kafka record, byte for byte. `None` if it has none, or if it was parked by a release that did not store it.
    pub fn kafka_key(&self) -> Option<Vec<u8>> {
        decode(self.system_attribute(KAFKA_KEY)?)
    }

    /// The deduplication id of a FIFO message.
    pub fn deduplication_id(&self) -> Option<&str> {
        self.system_attribute("MessageDeduplicationId")
    }

    /// The producer's trace, as X-Ray writes it.
    pub fn trace_header(&self) -> Option<&str> {
        self.record.trace_header.as_deref()
    }

    /// One of the producer's message attributes, or headers. Names are case-sensitive.
    pub fn attribute(&self, name: &str) -> Option<&SqsMessageAttribute> {
        self.record.message_attributes.get(name)
    }

    /// The text of a message attribute; `None` if it is absent or binary. On Amazon MQ there are also `type`,
    /// `correlationId`, `contentType` and `replyTo`.
    pub fn attribute_text(&self, name: &str) -> Option<&str> {
        self.attribute(name)?.string_value.as_deref()
    }

    /// An attribute that SQS itself set, such as `SenderId`. If a mapping of Kafka has a schema registry, there are
    /// `ValueSchemaId`, `ValueDataFormat`, `KeySchemaId` and `KeyDataFormat`.
    pub fn system_attribute(&self, name: &str) -> Option<&str> {
        self.record.system_attribute(name)
    }

    /// The innermost body, byte for byte, also if it is no text. `None` if there is none, as in a Kafka tombstone.
    pub fn bytes(&self) -> Option<&[u8]> {
        body::innermost(&self.record, self.content.body(&self.record))
    }

    /// The SNS envelope that was removed.
    pub fn sns(&self) -> Option<&SnsEnvelope> {
        self.content.sns.as_ref()
    }

    /// The EventBridge envelope that was removed.
    pub fn event_bridge(&self) -> Option<&EventBridgeEnvelope> {
        self.content.event_bridge.as_ref()
    }

    /// How much time the handler has left at most; `None` for a message of [`for_test`](Message::for_test). It is stopped earlier if other
    /// messages of the batch wait: see "When time runs out" in the guide.
    pub fn remaining_time(&self) -> Option<Duration> {
        Some(
            self.handler_deadline?
                .saturating_duration_since(Instant::now()),
        )
    }

    /// The whole record as it came, including envelopes. One of another source is put into SQS's words.
    pub fn record(&self) -> &SqsMessage {
        self.record.sqs_message()
    }
}

pub(crate) fn idempotency_key(entry: &Entry) -> Uuid {
    let mut name = Vec::new();
    for part in [entry.consumer.as_str(), entry.key.source(), entry.key.id()] {
        // The length comes first, to tell ("ab", "c") from ("a", "bc").
        name.extend_from_slice(&(part.len() as u64).to_be_bytes());
        name.extend_from_slice(part.as_bytes());
    }
    Uuid::new_v5(&IDEMPOTENCY_KEYS, &name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(consumer: &str, source: &str, id: &str) -> Message<()> {
        let entry = Entry {
            consumer: Consumer::new(consumer).unwrap(),
            key: Key::new(source.to_owned(), id).unwrap(),
            sent_at: None,
            status: Status::Processed,
            fingerprint: Fingerprint::of_body(""),
            transport_message_id: id.into(),
            legacy: None,
        };
        Message::new(
            (),
            Arc::new(entry),
            Arc::new(SqsMessage::default().into()),
            Arc::default(),
            1,
            None,
        )
    }

    #[test]
    fn the_idempotency_key_depends_on_consumer_and_key_alone() {
        let key = message("payments", "sqs", "m-1").idempotency_key();
        assert_eq!(key, message("payments", "sqs", "m-1").idempotency_key());
        for (consumer, source, id) in [
            ("payments", "sqs", "m-2"),
            ("refunds", "sqs", "m-1"),
            ("payments", "sqsm", "-1"),
        ] {
            assert_ne!(key, message(consumer, source, id).idempotency_key());
        }
    }
}
