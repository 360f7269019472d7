//! The message that a handler receives: the decoded body and its metadata.

use super::body;
use crate::envelope::{EventBridgeEnvelope, SnsEnvelope, Unwrapped};
use crate::source::raw::RawRecord;
use crate::source::stream_record::{KAFKA_KEY_ATTRIBUTE, decode_base64};
use aws_lambda_events::sqs::{SqsMessage, SqsMessageAttribute};
use lambda_inbox_store::{Consumer, Entry, Fingerprint, Key, Status};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::time::Instant;
use uuid::Uuid;

/// The UUID namespace of idempotency keys. Changing it would make remote services execute requests
/// twice.
const IDEMPOTENCY_KEY_NAMESPACE: Uuid = Uuid::from_u128(0x6c61_6d62_6461_5d69_8e62_6f78_0000_0001);

tokio::task_local! {
    static REQUEST_ID: Option<Arc<str>>;
}

/// A message as the handler receives it, with its decoded body and its metadata.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Message<T> {
    /// The decoded body.
    pub body: T,
    /// The message's row in the inbox table.
    entry: Arc<Entry>,
    record: Arc<RawRecord>,
    /// The result of removing the envelopes from the record's body.
    content: Arc<Unwrapped>,
    /// The value of [`receive_count`](Self::receive_count).
    receives: u32,
    handler_deadline: Option<Instant>,
    request_id: Option<Arc<str>>,
}

impl<T> Message<T> {
    pub(crate) fn new(
        body: T,
        entry: Arc<Entry>,
        record: Arc<RawRecord>,
        content: Arc<Unwrapped>,
        receive_count: u32,
        handler_deadline: Option<Instant>,
    ) -> Self {
        Self {
            body,
            entry,
            record,
            content,
            receives: receive_count,
            handler_deadline,
            request_id: REQUEST_ID.try_with(Clone::clone).unwrap_or_default(),
        }
    }

    /// Creates a message for unit tests of your own functions, without a database or an event. Its
    /// MessageId and key are `test-message`.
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

    /// Like [`Message::for_test`], with the MessageId, the attributes and the receive count of
    /// `record`.
    #[expect(clippy::expect_used, reason = "both values are valid constants")]
    pub fn for_test_with(record: SqsMessage, body: T) -> Self {
        let record = RawRecord::from(record);
        let id = record.message_id.as_deref().unwrap_or_default();
        let key = Key::new("sqs", id).or_else(|_| Key::new("sqs", "test-message"));
        Self {
            body,
            entry: Arc::new(Entry {
                consumer: Consumer::new("test").expect("the consumer name is valid"),
                key: key.expect("the fallback key is valid"),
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
            request_id: None,
        }
    }

    /// Returns the SQS MessageId of this delivery, which changes if the message is redriven from a
    /// dead-letter queue. For other event sources, it returns the record's own id, which is
    /// normally also its [default key](crate::key::MessageId). A RabbitMQ message without an id
    /// gets a placeholder that is unique only within its batch.
    pub fn message_id(&self) -> &str {
        self.record.message_id.as_deref().unwrap_or_default()
    }

    /// Returns the key that the inbox uses to detect duplicates of this message.
    pub fn key(&self) -> &Key {
        &self.entry.key
    }

    pub(crate) fn raw(&self) -> &RawRecord {
        &self.record
    }

    pub(crate) fn entry(&self) -> &Arc<Entry> {
        &self.entry
    }

    /// Returns a UUID for remote services that accept an idempotency key. It depends only on the
    /// consumer's name and the message's key, so it is the same in every delivery of this message
    /// to this consumer.
    ///
    /// With the default key, a redrive from the dead-letter queue changes the UUID, because it
    /// changes the MessageId. Send it inside [`once`](crate::once()), unless the service never
    /// forgets a key. A message's further calls each add a suffix to it.
    pub fn idempotency_key(&self) -> String {
        idempotency_key(&self.entry).to_string()
    }

    /// Returns how many times SQS has delivered the message, including this delivery, or 1 if the
    /// record has no receive count. This includes receives that never reached the function. For
    /// other sources, it is the number of times that the record has failed, plus one.
    pub fn receive_count(&self) -> NonZeroU32 {
        NonZeroU32::new(self.receives).unwrap_or(NonZeroU32::MIN)
    }

    /// Returns the time at which the source accepted the message. For Kafka and ActiveMQ, this is
    /// usually the producer's timestamp. RabbitMQ has none.
    pub fn sent_at(&self) -> Option<SystemTime> {
        self.record.sent_at
    }

    /// Returns the message group, which is the unit of ordering on FIFO queues and the tenant on
    /// fair queues. On streams, it is the partition key, the item's key or the Kafka key. On SQS,
    /// the inbox preserves a group's order only if the queue's ARN ends in `.fifo`.
    pub fn group_id(&self) -> Option<&str> {
        self.record.group_id.as_deref()
    }

    /// Returns the exact bytes of a Kafka record's key. Returns `None` if the record has no key, or
    /// if it was parked (set aside in a table) by an older release that did not save Kafka keys.
    pub fn kafka_key(&self) -> Option<Vec<u8>> {
        decode_base64(self.system_attribute(KAFKA_KEY_ATTRIBUTE)?)
    }

    /// Returns the deduplication id of a FIFO message.
    pub fn deduplication_id(&self) -> Option<&str> {
        self.system_attribute("MessageDeduplicationId")
    }

    /// Returns the producer's trace header, in X-Ray's format.
    pub fn trace_header(&self) -> Option<&str> {
        self.record.trace_header.as_deref()
    }

    /// Returns a message attribute or header that the producer set. Names are case-sensitive.
    pub fn attribute(&self, name: &str) -> Option<&SqsMessageAttribute> {
        self.record.message_attributes.get(name)
    }

    /// Returns the string value of a message attribute, or `None` if the attribute is absent or
    /// binary. For Amazon MQ, you can also read the properties `type`, `correlationId`,
    /// `contentType` and `replyTo` this way.
    pub fn attribute_text(&self, name: &str) -> Option<&str> {
        self.attribute(name)?.string_value.as_deref()
    }

    /// Returns an attribute that SQS itself set, such as `SenderId`. A Kafka event source mapping
    /// with a schema registry provides `ValueSchemaId`, `ValueDataFormat`, `KeySchemaId` and
    /// `KeyDataFormat`.
    pub fn system_attribute(&self, name: &str) -> Option<&str> {
        self.record.system_attribute(name)
    }

    /// Returns the exact bytes of the innermost body, even if they are not UTF-8. Returns `None` if
    /// there is no body, as in a Kafka tombstone.
    pub fn bytes(&self) -> Option<&[u8]> {
        body::innermost(&self.record, self.content.body(&self.record))
    }

    /// Returns the SNS envelope that was removed from the body.
    pub fn sns(&self) -> Option<&SnsEnvelope> {
        self.content.sns.as_ref()
    }

    /// Returns the EventBridge envelope that was removed from the body.
    pub fn event_bridge(&self) -> Option<&EventBridgeEnvelope> {
        self.content.event_bridge.as_ref()
    }

    /// Returns the maximum time that the handler has left, or `None` for a message from
    /// [`for_test`](Message::for_test). The handler is stopped earlier if other messages of the
    /// batch are waiting. See `docs/guide/retries.md`.
    pub fn remaining_time(&self) -> Option<Duration> {
        let deadline = self.handler_deadline?;
        Some(deadline.saturating_duration_since(Instant::now()))
    }

    /// Returns the request id of the Lambda invocation, or `None` if there is none, as when the
    /// application polls a queue or reads an event file. It changes with each delivery, so use it
    /// for logs and audit columns, and never as an idempotency key.
    pub fn request_id(&self) -> Option<&str> {
        self.request_id.as_deref()
    }

    /// Returns the whole record as it was received, including its envelopes. A record from another
    /// source is converted to the SQS format.
    pub fn record(&self) -> &SqsMessage {
        self.record.sqs_message()
    }
}

/// Runs an invocation, and makes its request id available to each [`Message`] that it creates.
/// Outside Lambda, `request_id` is empty.
pub(crate) fn with_request_id<F: Future>(
    request_id: String,
    invocation: F,
) -> impl Future<Output = F::Output> {
    let request_id = (!request_id.is_empty()).then(|| request_id.into());
    REQUEST_ID.scope(request_id, invocation)
}

/// Derives the UUID of [`Message::idempotency_key`] from the consumer's name and the key.
pub(crate) fn idempotency_key(entry: &Entry) -> Uuid {
    let mut name = Vec::new();
    for part in [entry.consumer.as_str(), entry.key.source(), entry.key.id()] {
        // The length prefix distinguishes ("ab", "c") from ("a", "bc").
        name.extend_from_slice(&(part.len() as u64).to_be_bytes());
        name.extend_from_slice(part.as_bytes());
    }
    Uuid::new_v5(&IDEMPOTENCY_KEY_NAMESPACE, &name)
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
