//! Replaces weak ids, which are ids that different events can share.
//!
//! Using such an id as the key would drop the second event as a duplicate. Rejecting the id would
//! break consumers that already receive such messages, by sending them all to the dead-letter
//! queue. The inbox therefore falls back to an id that an outbox or an AWS service assigned, and
//! logs a warning.

use super::message_id::{
    key_from_message_id, key_from_outbox_id, key_from_redrive_stamp, outbox_id,
};
use super::{EventBridge, FoundKey, KeyInput, KeyProblem, Sns};
use lambda_inbox_store::LegacyKey;

/// The reason why an id does not distinguish messages.
#[derive(Clone, Copy, Debug)]
pub(crate) enum WeakId {
    /// The id is the all-zero UUID, which a producer sends if it forgets to set the field.
    Nil,
    /// The id is a hash of the body, so two events with the same body share it.
    BodyHash,
}

impl WeakId {
    /// Returns the warning to log, which explains the consequence and the fix.
    pub(crate) fn advice(self) -> &'static str {
        match self {
            Self::Nil => {
                "the id is an all-zero UUID, which does not tell messages apart; such messages are \
                 keyed by the id that AWS assigned, so a producer's retry is processed again: have \
                 the producer set a new id for each event"
            }
            Self::BodyHash => {
                "MessageDeduplicationId is a hash of the body, which does not tell identical \
                 events apart; such messages are keyed by the id that AWS assigned, so a \
                 producer's retry after five minutes is processed again: have the producer set a \
                 new id for each event, or use DeduplicationId::new().asserted_unique() if bodies \
                 never repeat"
            }
        }
    }
}

/// Replaces a weak key, and returns any other key unchanged.
///
/// The weak key is kept as the *legacy key*, which is also checked for a duplicate, because an
/// earlier release may have committed the message under it.
pub(super) fn replace_if_weak(
    found_key: FoundKey,
    message: &KeyInput<'_>,
) -> Result<FoundKey, KeyProblem> {
    if found_key.weak.is_none() {
        return Ok(found_key);
    }
    let record = message.record;
    // List the ids in the order in which a message acquires them on its way to the queue. Prefer
    // the earliest, because more copies of the message share it.
    let candidates = [
        outbox_id(message).and_then(|id| key_from_outbox_id(id).ok()),
        EventBridge::new().find(message).ok(),
        Sns::new().find(message).ok(),
        key_from_redrive_stamp(record).ok(),
    ];
    let mut candidates = candidates.into_iter().flatten();
    let first_strong = candidates.find(|candidate| candidate.weak.is_none());
    let Some(replacement) = first_strong.or_else(|| key_from_message_id(record).ok()) else {
        // This happens if a RabbitMQ message has no id, or if a tool asks for the key of a bare
        // body, which has no MessageId.
        return Err(KeyProblem::NotAnIdentity {
            field: "the id".to_owned(),
            problem: "is all zeros or a hash of the body; have the producer set a new id for each \
                      event",
        });
    };
    // Other messages share the weak key, so an existing row proves a duplicate only if it was
    // written under one of this message's MessageIds.
    let stamp = key_from_redrive_stamp(record).ok();
    let id_before_redrive = stamp.map(|stamp| stamp.key.id().to_owned());
    let current_id = record.message_id.iter().map(ToString::to_string);
    let legacy = LegacyKey {
        key: found_key.key,
        deliveries: Some(current_id.chain(id_before_redrive).collect()),
    };
    Ok(FoundKey {
        // A hand-written event may have an all-zero MessageId, and then both keys are the same.
        legacy: (legacy.key != replacement.key).then(|| Box::new(legacy)),
        key: replacement.key,
        detects_resends: replacement.detects_resends,
        ..found_key
    })
}
