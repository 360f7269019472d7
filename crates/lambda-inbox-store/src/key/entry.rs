//! The row that a claim inserts into the inbox table.

use crate::key::{Consumer, Fingerprint, Key};
use std::sync::Arc;
use std::time::SystemTime;

/// The value of a row's `status` column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// The handler ran.
    Processed,
    /// The message was deliberately ignored, so the handler did not run.
    Ignored,
}

impl Status {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Processed => "processed",
            Self::Ignored => "ignored",
        }
    }
}

/// The inbox row for one message.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The consumer that processes the message.
    pub consumer: Consumer,
    /// The message's identity.
    pub key: Key,
    /// When the message was first sent. This is its `SentTimestamp` or a stream record's timestamp,
    /// unless the key comes from an outbox id or a redrive stamp that contains the original time. A
    /// time outside the years 1970 to 9999 is stored as null.
    pub sent_at: Option<SystemTime>,
    /// The status to store.
    pub status: Status,
    /// The body's fingerprint.
    pub fingerprint: Fingerprint,
    /// The SQS MessageId of this delivery.
    pub transport_message_id: Arc<str>,
    /// The key that an earlier release derived for this message, if it differs from `key`.
    pub legacy: Option<Box<LegacyKey>>,
}

/// The key under which an earlier release may have committed a message.
#[derive(Clone, Debug)]
pub struct LegacyKey {
    /// The key as the earlier release derived it.
    pub key: Key,
    /// This message's current SQS MessageId and, after a redrive, its original one. This is set if
    /// different messages could share the legacy key. The message is then a duplicate only if the
    /// stored row has one of these ids.
    pub deliveries: Option<Vec<String>>,
}

impl Entry {
    /// Returns the SQS MessageId to store, or `None` if it equals the key's id or contains a NUL,
    /// which Postgres cannot store.
    pub(crate) fn transport_id(&self) -> Option<&str> {
        Some(&*self.transport_message_id).filter(|id| *id != self.key.id() && !id.contains('\0'))
    }
}

/// A transaction's id, an `xid8`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TransactionId(pub(crate) u64);

/// Returns the milliseconds since the epoch, or `None` for a time outside the years 1970 to 9999.
pub(crate) fn epoch_milliseconds(time: SystemTime) -> Option<i64> {
    const YEAR_10000: i64 = 253_402_300_800_000;
    let milliseconds = time
        .duration_since(SystemTime::UNIX_EPOCH)
        .ok()?
        .as_millis();
    i64::try_from(milliseconds)
        .ok()
        .filter(|milliseconds| *milliseconds < YEAR_10000)
}
