//! The key strategy that reads a FIFO queue's deduplication id. The queue itself detects duplicates
//! for five minutes, and the inbox does so for as long as it keeps the key.

use super::body_hash::{Algorithm, HashLikeId};
use super::{FoundKey, KeyInput, KeyProblem, WeakId};
use crate::source::decode::queue_name;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

const FIELD: &str = "MessageDeduplicationId";

/// Uses a FIFO queue's deduplication id as the key. Ids must be unique within a queue and message
/// group.
///
/// With content-based deduplication, the id is the SHA-256 of the body, so two separate events with
/// the same body would be treated as duplicates. Such ids are rejected by default. If your bodies
/// never repeat, call [`DeduplicationId::asserted_unique`] to accept them.
///
/// If the id is any other hash of the body, the inbox logs a warning and uses another id instead:
/// the sender's outbox id if there is one, or else an id that AWS assigned, such as the MessageId.
/// It detects MD5, SHA-1, SHA-256, SHA-384 and SHA-512 in hex or base64, with or without a prefix
/// such as `sha256:`. It also detects a hash of an envelope's content, and Symfony Messenger's hash
/// of the body and headers. A hash of anything else cannot be detected and is used as the key, but
/// each process logs one warning if an id has 40, 64, 96 or 128 hex digits.
///
/// The producer should set a new id for each event, because the queue itself discards messages with
/// a repeated id for five minutes. EventBridge does not set one, so its ids are always
/// content-based.
///
/// SQS replaces the id when it moves a message to the dead-letter queue, so do not use this
/// strategy to consume that queue.
///
/// If the inbox falls back to another id, a producer's retry is processed again. If it uses a hash
/// that it cannot detect, such as a truncated one, the second of two identical events is skipped.
///
/// Source: SQS Developer Guide, "Using the message deduplication ID".
#[derive(Clone, Debug, Default)]
pub struct DeduplicationId {
    asserted_unique: bool,
    has_warned: Arc<AtomicBool>,
}

impl DeduplicationId {
    /// Creates a strategy that rejects content-based ids.
    pub fn new() -> Self {
        Self::default()
    }

    /// Also accepts content-based ids. Two messages with the same group and body are then treated
    /// as duplicates.
    #[must_use]
    pub fn asserted_unique(mut self) -> Self {
        self.asserted_unique = true;
        self
    }

    pub(super) fn find(&self, message: &KeyInput<'_>) -> Result<FoundKey, KeyProblem> {
        let record = message.record;
        let attribute = |name: &str| {
            record
                .system_attribute(name)
                .filter(|value| !value.is_empty())
        };
        let id = attribute(FIELD).ok_or_else(|| self.missing(FIELD, message))?;
        let group =
            attribute("MessageGroupId").ok_or_else(|| self.missing("MessageGroupId", message))?;
        let body = record.body.as_deref().unwrap_or_default();
        let hash = HashLikeId::parse(id).filter(|_| !self.asserted_unique);
        // SQS writes a content-based id as 64 hex digits, so a body hash in any other format was
        // set by the producer. A producer's hash is not rejected, because that would send the
        // message to the dead-letter queue. Instead, the code below marks the id as weak (different
        // messages may share it), and `replace_if_weak` picks another key.
        if matches!(&hash, Some(hash) if hash.is_hex && id.len() == 64 && hash.is_hash_of(body)) {
            return Err(KeyProblem::NotAnIdentity {
                field: FIELD.to_owned(),
                problem: "is the SHA-256 of the body (content-based deduplication), so identical \
                     bodies would count as duplicates; have the producer set a new id for each \
                     event, or use asserted_unique() if bodies never repeat",
            });
        }
        // A queue's name cannot contain a slash, so the first slash separates it from the group.
        let source = format!("{}/{group}", queue_name(record.event_source_arn.as_deref()));
        let mut found_key = FoundKey::new(source, id, || FIELD.to_owned())?.changed_by_resend();
        match hash {
            Some(hash) if hash.is_hash_of_message(message) => {
                found_key.weak = Some(WeakId::BodyHash)
            }
            // There is no warning for MD5 or base64, because 32 hex digits are usually a UUID
            // without hyphens, and many random ids look like base64.
            Some(hash) if hash.is_hex && hash.algorithm != Algorithm::Md5 => {
                self.warn_about_unknown_hash();
            }
            Some(_) | None => {}
        }
        Ok(found_key)
    }

    /// Warns, only once, that an id looks like a hash but is not a known hash of the message.
    fn warn_about_unknown_hash(&self) {
        if !self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                "{FIELD} looks like a hash; if it is derived from the content, the second of two \
                 identical events is skipped: have the producer set a new id for each event, or \
                 use DeduplicationId::new().asserted_unique() if it already does"
            );
        }
    }

    /// Returns the error for a missing system attribute. The message says whether the queue is a
    /// FIFO queue, because only those have the attribute.
    fn missing(&self, field: &str, message: &KeyInput<'_>) -> KeyProblem {
        let queue = message.record.event_source_arn.as_deref();
        let kind = match queue {
            Some(arn) if arn.ends_with(".fifo") => "on this FIFO queue",
            _ => "because this is a standard queue, and only FIFO queues have it",
        };
        KeyProblem::Missing {
            field: format!("{field} ({kind})"),
        }
    }
}
