//! The default key.

use super::{KeyProblem, Keyed, Subject, content};
use crate::source::raw::RawRecord;
use lambda_inbox_store::{Fingerprint, Key};
use std::time::{Duration, SystemTime};
use uuid::Uuid;

/// Not the queue's ARN, because a message read from its dead-letter queue is still the same message.
const SOURCE: &str = "sqs";

/// The attribute in which a redrive stores the message's original id.
const STAMP: &str = "inbox-redrive";

/// The attribute with the identity that an outbox has given the message.
pub(crate) const OUTBOX_ID: &str = "inbox-id";

/// The source of keys that an outbox has given.
pub(crate) const OUTBOX: &str = "outbox";

/// In seconds since 1970. A lasting id has a later time, which means nothing: see `migrations/0013_publish.sql`.
const YEAR_10000: Duration = Duration::from_secs(253_402_300_800);

/// Keys by the SQS MessageId, with source `sqs`. If the message comes from an [outbox](crate::outbox), which may send it
/// twice, the key is the id in its attribute `inbox-id`, with source `outbox`. Other sources have ids of their own: see
/// "Other sources" in the guide.
///
/// Covers every redelivery by SQS, also of a message read from its dead-letter queue. Does not cover a producer that
/// sends twice. AWS's own redrive (StartMessageMoveTask) makes new MessageIds, so a message that had committed runs
/// again after it. A redrive that stamps its messages keeps the key.
///
/// The stamp is a String attribute `inbox-redrive` = `v1;<message id>;<sent_at in ms>`. A malformed stamp is a key
/// failure. Anyone who may send to the queue can forge both attributes, and so suppress a message whose id they know. Use
/// [`MessageId::ignoring_attributes`] if strangers can send to the queue.
#[derive(Clone, Debug, Default)]
pub struct MessageId {
    ignores_attributes: bool,
    has_content: bool,
}

impl MessageId {
    /// Uses redrive stamps and the ids of an outbox.
    pub fn new() -> Self {
        Self::default()
    }

    /// Uses nothing but the MessageId.
    #[must_use]
    pub fn ignoring_attributes(mut self) -> Self {
        self.ignores_attributes = true;
        self
    }

    /// On Kinesis, Kafka and RabbitMQ, the key is a hash of the record's id and its content. So two records with one id are
    /// both booked, and a message of RabbitMQ needs no id. Two equal messages without an id count as one. Other sources keep
    /// their keys. See "A key from the content" in the guide "Other sources".
    #[must_use]
    pub fn with_content(mut self) -> Self {
        self.has_content = true;
        self
    }

    pub(super) fn find(&self, message: &Subject<'_>) -> Result<Keyed, KeyProblem> {
        let item = message.record.stream();
        if let Some(item) = item.filter(|it| self.has_content && it.system.may_repeat_keys()) {
            let id = content::id(message.record, item);
            return Keyed::new(item.source.clone(), &id, || "the source".to_owned());
        }
        if self.ignores_attributes {
            return by_message_id(message.record);
        }
        if let Some(id) = outbox_id(message) {
            return by_outbox_id(id);
        }
        if message.record.message_attributes.contains_key(STAMP) {
            return stamped(message.record);
        }
        by_message_id(message.record)
    }
}

/// The key by MessageId, without redrive stamps.
pub(crate) fn by_message_id(record: &RawRecord) -> Result<Keyed, KeyProblem> {
    let field = || "messageId".to_owned();
    if let Some(item) = record.stream() {
        let missing = || KeyProblem::NotAnIdentity {
            field: field(),
            problem: "is missing; let the producer set it, or take a key from a header, from the body, or \
                      MessageId::new().with_content()",
        };
        let id = item.id.as_deref().ok_or_else(missing)?;
        return Ok(Keyed {
            fingerprint: (!item.system.has_fixed_bodies())
                .then(|| Fingerprint::of_bytes(id.as_bytes())),
            ..Keyed::new(item.source.clone(), id, field)?
        });
    }
    let id = record
        .message_id
        .as_deref()
        .ok_or_else(|| KeyProblem::Missing { field: field() })?;
    Keyed::new(SOURCE, id, field)
}

/// The id that the sender's outbox has given the message; through SNS it may be in the envelope.
pub(super) fn outbox_id<'a>(message: &Subject<'a>) -> Option<&'a str> {
    let own = message.record.message_attributes.get(OUTBOX_ID);
    let sns = message.content.sns.as_ref();
    let outer = || Some(sns?.attributes.get(OUTBOX_ID)?.value.as_str());
    match own {
        Some(attribute) => Some(attribute.string_value.as_deref().unwrap_or_default()),
        None => outer(),
    }
}

pub(super) fn by_outbox_id(id: &str) -> Result<Keyed, KeyProblem> {
    let field = || format!("message attribute {:?}", OUTBOX_ID);
    let published = time_in(id).ok_or_else(|| KeyProblem::NotAnIdentity {
        field: field(),
        problem: "is no UUID of version 7, as an outbox sends it",
    })?;
    Ok(Keyed {
        // A copy has another SentTimestamp, so the time comes from the id if it has a true one.
        sent_at: (published < YEAR_10000).then(|| SystemTime::UNIX_EPOCH + published),
        ..Keyed::new(OUTBOX, id, field)?
    })
}

/// The time in the key, if the key is a [lasting id](crate::OutboxIds::Lasting) of an outbox. It is not when anything was sent.
pub(crate) fn lasting_id_time(key: &Key) -> Option<SystemTime> {
    let id = (key.source() == OUTBOX).then(|| key.id())?;
    let time = time_in(id).filter(|time| *time >= YEAR_10000)?;
    SystemTime::UNIX_EPOCH.checked_add(time)
}

/// The time in a UUID, since 1970.
fn time_in(id: &str) -> Option<Duration> {
    let (seconds, nanoseconds) = Uuid::try_parse(id.trim()).ok()?.get_timestamp()?.to_unix();
    Some(Duration::new(seconds, nanoseconds))
}

pub(super) fn stamped(record: &RawRecord) -> Result<Keyed, KeyProblem> {
    let field = || format!("message attribute {STAMP:?}");
    let malformed = || KeyProblem::NotAnIdentity {
        field: field(),
        problem: "is malformed; it looks like v1;<message id>;<milliseconds>, as a String",
    };
    let stamp = record
        .message_attributes
        .get(STAMP)
        .and_then(|attribute| attribute.string_value.as_deref())
        .ok_or_else(malformed)?;
    let mut parts = stamp.split(';');
    let (Some("v1"), Some(id), Some(milliseconds), None) =
        (parts.next(), parts.next(), parts.next(), parts.next())
    else {
        return Err(malformed());
    };
    if id.is_empty() || !milliseconds.bytes().all(|b| b.is_ascii_digit()) {
        return Err(malformed());
    }
    let milliseconds = milliseconds.parse().map_err(|_| malformed())?;
    let sent_at = SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(milliseconds));
    let keyed = Keyed::new(SOURCE, id, field)?;
    Ok(Keyed {
        sent_at: Some(sent_at.ok_or_else(malformed)?),
        ..keyed
    })
}
