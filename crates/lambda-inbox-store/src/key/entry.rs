//! A row of the inbox.

use crate::key::{Consumer, Fingerprint, Key};
use std::sync::Arc;
use std::time::SystemTime;

/// The result that a row stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// The handler ran.
    Processed,
    /// There was explicitly nothing to do.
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

/// One row to be written.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The consumer whose effect belongs to the row.
    pub consumer: Consumer,
    /// The message's identity.
    pub key: Key,
    /// When SQS took the message (`SentTimestamp`); times outside the years 1970 to 9999 are dropped.
    pub sent_at: Option<SystemTime>,
    /// The result to be stored.
    pub status: Status,
    /// The body's fingerprint.
    pub fingerprint: Fingerprint,
    /// The SQS MessageId of this delivery.
    pub transport_message_id: Arc<str>,
    /// The key that an earlier release gave this message, if it is another one.
    pub legacy: Option<Box<LegacyKey>>,
}

/// The key under which an earlier release may have committed a message.
#[derive(Clone, Debug)]
pub struct LegacyKey {
    /// The key.
    pub key: Key,
    /// If different messages shared the key: the SQS MessageIds of this one. A row that another has written does not count.
    pub deliveries: Option<Vec<String>>,
}

impl Entry {
    /// The SQS MessageId as it is stored: `None` if the key already contains it, or if Postgres cannot store it.
    pub(crate) fn transport(&self) -> Option<&str> {
        Some(&*self.transport_message_id).filter(|id| *id != self.key.id() && !id.contains('\0'))
    }
}

/// A transaction's id, an `xid8`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TransactionId(pub(crate) u64);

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
