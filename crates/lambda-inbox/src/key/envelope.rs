//! The key strategies that use the id from an SNS or EventBridge envelope.

use super::{FoundKey, KeyInput, KeyProblem};

/// The separator between an event's id and the name of its replay.
const REPLAY_SEPARATOR: &str = ";replay=";

/// Uses the SNS MessageId as the key, scoped to the topic. The body must be an SNS notification.
/// The envelope is removed, so the handler receives its `Message`.
///
/// This detects messages that SNS delivers twice, but not messages that are published twice,
/// because those have different ids. If the subscription uses raw message delivery, there is no
/// envelope, so use [`Attribute`](crate::key::Attribute) instead.
#[derive(Clone, Debug, Default)]
pub struct Sns {}

impl Sns {
    /// Creates the strategy. The SNS envelope must be the outermost one, unless you list the
    /// envelopes around it in [`InboxBuilder::unwrap`](crate::InboxBuilder::unwrap).
    pub fn new() -> Self {
        Self::default()
    }

    pub(super) fn find(&self, message: &KeyInput<'_>) -> Result<FoundKey, KeyProblem> {
        let field = || "the SNS envelope's MessageId".to_owned();
        let sns = message.content.sns.as_ref();
        let sns = sns.ok_or_else(|| KeyProblem::Missing { field: field() })?;
        FoundKey::new(sns.topic_arn.clone(), &sns.message_id, field)
            .map(FoundKey::changed_by_resend)
    }
}

/// Uses the EventBridge event id as the key, scoped to the event's `source`. The body must be an
/// EventBridge event. The envelope is removed, so the handler receives its `detail`.
///
/// This detects events that EventBridge delivers twice or replays from an archive, but not events
/// that a producer sends twice, because those have different ids.
///
/// If you replay events whose keys have been pruned, they are processed again. Either give the
/// archive a shorter retention period than the keys, or replay only recent events.
///
/// For events in EventBridge's `WITH_METADATA` format, the key is the `aws:EventId`. However, if
/// the `Data` field holds a classic EventBridge event, the key is that inner event's id.
#[derive(Clone, Debug, Default)]
pub struct EventBridge {
    replays_run_again: bool,
}

impl EventBridge {
    /// Creates a strategy that treats a replayed event as a duplicate.
    pub fn new() -> Self {
        Self::default()
    }

    /// Runs the handler again for each replay, by adding the replay's name to the key. Replays in
    /// the `WITH_METADATA` format have no name, so they are still treated as duplicates.
    #[must_use]
    pub fn replays_run_again(mut self) -> Self {
        self.replays_run_again = true;
        self
    }

    pub(super) fn find(&self, message: &KeyInput<'_>) -> Result<FoundKey, KeyProblem> {
        let field = || "the EventBridge envelope's id".to_owned();
        let event = message.content.event_bridge.as_ref();
        let event = event.ok_or_else(|| KeyProblem::Missing { field: field() })?;
        // EventBridge's own ids are UUIDs. An id that contains the separator could be mistaken for
        // the replay of another event.
        if self.replays_run_again && event.id.contains(REPLAY_SEPARATOR) {
            let problem = "is not a valid EventBridge id";
            return Err(KeyProblem::NotAnIdentity {
                field: field(),
                problem,
            });
        }
        let found_key = match &event.replay_name {
            Some(replay) if self.replays_run_again => {
                let id = format!("{}{REPLAY_SEPARATOR}{replay}", event.id);
                FoundKey::new(event.source.clone(), &id, field)
            }
            Some(_) | None => FoundKey::new(event.source.clone(), &event.id, field),
        };
        found_key.map(FoundKey::changed_by_resend)
    }
}
