//! Some ids are the same for different events. As keys they would lose the second event, and refusing them would turn a
//! running consumer's messages into dead letters. So we take the id that the message got on its way, and warn.

use super::message_id::{by_message_id, by_outbox_id, outbox_id, stamped};
use super::{EventBridge, KeyProblem, Keyed, Sns, Subject};
use lambda_inbox_store::LegacyKey;

/// Why an id does not tell messages apart.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Weak {
    /// The all-zero UUID, which a producer sends if it forgets to set the field.
    Nil,
    /// A hash of the body.
    BodyHash,
}

impl Weak {
    pub(crate) fn advice(self) -> &'static str {
        match self {
            Self::Nil => {
                "the id is an all-zero UUID, which does not tell messages apart; such messages are keyed by the id that \
                 AWS gave them, so a producer's retry is booked again: let the producer set a new id for each event"
            }
            Self::BodyHash => {
                "MessageDeduplicationId is a hash of the body, which does not tell equal events apart; such messages are \
                 keyed by the id that AWS gave them, so a producer's retry after five minutes is booked again: let the \
                 producer set a new id for each event, or use DeduplicationId::new().asserted_unique() if bodies never repeat"
            }
        }
    }
}

/// Replaces a weak key, and leaves any other as it is.
pub(super) fn replace(found: Keyed, message: &Subject<'_>) -> Result<Keyed, KeyProblem> {
    if found.weak.is_none() {
        return Ok(found);
    }
    let record = message.record;
    // The earlier on its way the message got an id, the more of its copies have it.
    let given = [
        outbox_id(message).and_then(|id| by_outbox_id(id).ok()),
        EventBridge::new().find(message).ok(),
        Sns::new().find(message).ok(),
        stamped(record).ok(),
    ];
    let given = given.into_iter().flatten().find(|id| id.weak.is_none());
    let Some(given) = given.or_else(|| by_message_id(record).ok()) else {
        // Only a tool asks for the key of a body without a record.
        return Err(KeyProblem::NotAnIdentity {
            field: "the id".to_owned(),
            problem: "is all zeros or a hash of the body; let the producer set a new id for each event",
        });
    };
    let first = stamped(record).ok().map(|first| first.key.id().to_owned());
    let legacy = LegacyKey {
        key: found.key,
        deliveries: Some(
            record
                .message_id
                .iter()
                .map(ToString::to_string)
                .chain(first)
                .collect(),
        ),
    };
    Ok(Keyed {
        // A hand-made event may have zeros as its MessageId, and then there is no other key.
        legacy: (legacy.key != given.key).then(|| Box::new(legacy)),
        key: given.key,
        ..found
    })
}
