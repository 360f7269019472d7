//! The default key strategy, which uses the id that SQS or an outbox assigned to the message.

use super::{FoundKey, KeyInput, KeyProblem, content};
use crate::source::raw::RawRecord;
use lambda_inbox_store::{Fingerprint, Key};
use std::time::{Duration, SystemTime};
use uuid::Uuid;

/// The scope of all keys that are based on the MessageId. It is not the queue's ARN,
/// because a message that is read from the dead-letter queue is still the same message.
pub(crate) const MESSAGE_ID_SOURCE: &str = "sqs";

/// The attribute in which `inboxctl redrive` stores the message's original id and send time.
const REDRIVE_STAMP_ATTRIBUTE: &str = "inbox-redrive";

/// The attribute with the message's outbox id, which the sender's outbox assigns.
pub(crate) const OUTBOX_ID_ATTRIBUTE: &str = "inbox-id";

/// The scope of all keys that are based on an outbox id.
pub(crate) const OUTBOX_SOURCE: &str = "outbox";

/// The start of the year 10000, measured from the Unix epoch. A [lasting outbox
/// id](crate::OutboxIds::Lasting) has an artificial timestamp after this date (see
/// `migrations/05_outbox.sql`).
const YEAR_10000: Duration = Duration::from_secs(253_402_300_800);

/// Uses the SQS MessageId as the key, with the scope `sqs`.
///
/// If the message comes from an [outbox](crate::outbox), which may send it twice, the key is the id
/// in its `inbox-id` attribute, with the scope `outbox`. Streams and brokers have their own ids:
///
/// | service | scope | id |
/// |---|---|---|
/// | Kinesis | `kinesis:STREAM` | the `eventID`, plus `/1`, `/2` and so on for later aggregated parts |
/// | DynamoDB | `dynamodb:TABLE` | the `eventID` |
/// | Kafka | `kafka:TOPIC` | `PARTITION:OFFSET:TIMESTAMP` |
/// | RabbitMQ | `rabbitmq` | the `messageId` |
/// | ActiveMQ | `activemq` | the `messageID` |
///
/// This strategy detects every redelivery by SQS, even if the message is read from its dead-letter
/// queue. It does not detect a producer that sends twice. AWS's own redrive (StartMessageMoveTask)
/// assigns new MessageIds, so a message that had already committed is processed again afterwards.
/// `inboxctl redrive` preserves the key by adding a *redrive stamp* to each message.
///
/// The stamp is a String attribute `inbox-redrive` = `v1;<message id>;<sent_at in ms>`. A message
/// with a malformed stamp fails permanently. Anyone with permission to send to the queue can forge
/// `inbox-id` and `inbox-redrive`, and so suppress a message whose id they know. Use
/// [`MessageId::ignoring_attributes`] if untrusted parties can send to the queue.
///
/// A Kafka tombstone that does not contain your own key falls back to this one, so it runs twice if
/// it is sent twice. If you unwrap envelopes, tombstones are poison.
#[derive(Clone, Debug, Default)]
pub struct MessageId {
    ignores_attributes: bool,
    hashes_content: bool,
}

impl MessageId {
    /// Creates the default strategy, which honors redrive stamps and outbox ids.
    pub fn new() -> Self {
        Self::default()
    }

    /// Ignores redrive stamps and outbox ids, and uses only the MessageId.
    #[must_use]
    pub fn ignoring_attributes(mut self) -> Self {
        self.ignores_attributes = true;
        self
    }

    /// Uses a hash of the id and the content as the key for Kinesis, Kafka and RabbitMQ records.
    ///
    /// Two different records with the same id are then both processed, and a RabbitMQ message needs
    /// no id. Two identical messages without an id count as one. The keys of other sources do not
    /// change. See `docs/guide/other-sources.md#a-key-from-the-content`.
    ///
    /// The SHA-256 covers the record's id, its body and the name of its stream, topic or queue, so
    /// move a dead-lettered RabbitMQ message back to its original queue. It also covers a Kafka
    /// record's key, and a Kinesis record's partition key but not its part number. For a RabbitMQ
    /// message without an id, it covers the headers except the broker's own, but not `timestamp` or
    /// `appId`.
    #[must_use]
    pub fn with_content(mut self) -> Self {
        self.hashes_content = true;
        self
    }

    /// Returns the first key that applies: content hash, outbox id, redrive stamp or MessageId.
    pub(super) fn find(&self, message: &KeyInput<'_>) -> Result<FoundKey, KeyProblem> {
        if let Some(stream) = message.record.stream()
            && self.hashes_content
            && stream.system.may_repeat_keys()
        {
            let id = content::id(message.record, stream);
            return Ok(FoundKey {
                detects_resends: stream.system.detects_resends(),
                ..FoundKey::new(stream.source.clone(), &id, || "the source".to_owned())?
            });
        }
        if self.ignores_attributes {
            return key_from_message_id(message.record);
        }
        if let Some(id) = outbox_id(message) {
            return key_from_outbox_id(id);
        }
        if message
            .record
            .message_attributes
            .contains_key(REDRIVE_STAMP_ATTRIBUTE)
        {
            return key_from_redrive_stamp(message.record);
        }
        key_from_message_id(message.record)
    }
}

/// Builds the key from the MessageId, or from the record's id if it comes from a stream. Attributes
/// are ignored.
pub(crate) fn key_from_message_id(record: &RawRecord) -> Result<FoundKey, KeyProblem> {
    let field = || "messageId".to_owned();
    if let Some(stream) = record.stream() {
        let missing = || KeyProblem::NotAnIdentity {
            field: field(),
            problem: "is missing; the producer must set it; otherwise use a key from a header, from the \
                      body, or MessageId::new().with_content()",
        };
        let id = stream.id.as_deref().ok_or_else(missing)?;
        // If the body may change between deliveries, compute the fingerprint from the id instead,
        // so that a duplicate is not reported as a mismatch.
        let body_may_change = !stream.system.has_stable_body();
        return Ok(FoundKey {
            fingerprint: body_may_change.then(|| Fingerprint::of_bytes(id.as_bytes())),
            detects_resends: stream.system.detects_resends(),
            ..FoundKey::new(stream.source.clone(), id, field)?
        });
    }
    let id = record
        .message_id
        .as_deref()
        .ok_or_else(|| KeyProblem::Missing { field: field() })?;
    FoundKey::new(MESSAGE_ID_SOURCE, id, field).map(FoundKey::changed_by_resend)
}

/// Returns the id that the sender's outbox assigned to the message. If the message went through
/// SNS, the attribute may be in the envelope.
pub(super) fn outbox_id<'a>(message: &KeyInput<'a>) -> Option<&'a str> {
    if let Some(attribute) = message.record.message_attributes.get(OUTBOX_ID_ATTRIBUTE) {
        return Some(attribute.string_value.as_deref().unwrap_or_default());
    }
    let sns = message.content.sns.as_ref()?;
    Some(sns.attributes.get(OUTBOX_ID_ATTRIBUTE)?.value.as_str())
}

/// Returns the key for an outbox id, which must be a UUID with a timestamp.
pub(super) fn key_from_outbox_id(id: &str) -> Result<FoundKey, KeyProblem> {
    let field = || format!("message attribute {:?}", OUTBOX_ID_ATTRIBUTE);
    let published = uuid_timestamp(id).ok_or_else(|| KeyProblem::NotAnIdentity {
        field: field(),
        problem: "is not a valid outbox id (a version 7 UUID)",
    })?;
    Ok(FoundKey {
        // If the outbox sends a message twice, each copy gets a different `SentTimestamp`, so use
        // the timestamp in the id. Lasting ids are the exception, because their timestamp is
        // artificial.
        sent_at: (published < YEAR_10000).then(|| SystemTime::UNIX_EPOCH + published),
        ..FoundKey::new(OUTBOX_SOURCE, id, field)?
    })
}

/// If `key` is a [lasting outbox id](crate::OutboxIds::Lasting), returns its timestamp. The
/// timestamp is artificial, and is not a send time.
pub(crate) fn lasting_id_time(key: &Key) -> Option<SystemTime> {
    let id = (key.source() == OUTBOX_SOURCE).then(|| key.id())?;
    let time = uuid_timestamp(id).filter(|time| *time >= YEAR_10000)?;
    SystemTime::UNIX_EPOCH.checked_add(time)
}

/// Returns the timestamp in a UUID, measured from the Unix epoch.
fn uuid_timestamp(id: &str) -> Option<Duration> {
    let (seconds, nanoseconds) = Uuid::try_parse(id.trim()).ok()?.get_timestamp()?.to_unix();
    Some(Duration::new(seconds, nanoseconds))
}

/// Returns the key and the send time that the message had before it was redriven.
pub(super) fn key_from_redrive_stamp(record: &RawRecord) -> Result<FoundKey, KeyProblem> {
    let field = || format!("message attribute {REDRIVE_STAMP_ATTRIBUTE:?}");
    let malformed = || KeyProblem::NotAnIdentity {
        field: field(),
        problem: "is malformed; expected the string v1;<message id>;<milliseconds>",
    };
    let stamp = record
        .message_attributes
        .get(REDRIVE_STAMP_ATTRIBUTE)
        .and_then(|attribute| attribute.string_value.as_deref())
        .ok_or_else(malformed)?;
    let mut parts = stamp.split(';');
    let (Some("v1"), Some(id), Some(milliseconds), None) =
        (parts.next(), parts.next(), parts.next(), parts.next())
    else {
        return Err(malformed());
    };
    if id.is_empty() || !milliseconds.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(malformed());
    }
    let milliseconds = milliseconds.parse().map_err(|_| malformed())?;
    let sent_at = SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(milliseconds));
    let found_key = FoundKey::new(MESSAGE_ID_SOURCE, id, field)?.changed_by_resend();
    Ok(FoundKey {
        sent_at: Some(sent_at.ok_or_else(malformed)?),
        ..found_key
    })
}
