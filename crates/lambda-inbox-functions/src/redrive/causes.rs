//! Groups messages by why they have failed.

use super::keys::Known;
use super::message::matches_fingerprint;
use crate::reasons::group_by_reason;
use aws_sdk_sqs::types::Message;
use lambda_inbox_store::inspect::{FailedMessages, LastFailure};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What is known about a group of messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CauseKind {
    /// Their last failures have the same reason.
    #[default]
    Failed,
    Processed,
    NoRecordedFailure,
    /// The failure log was not read.
    NotLookedUp,
    /// SQS withheld them behind earlier messages of their FIFO group.
    Unread,
}

/// Messages that have failed for the same reason.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Cause {
    pub kind: CauseKind,
    /// The error, or else a description of `kind`. A word that differs between the errors is shown
    /// as `{401|503}`, or as `…` if it has many values.
    pub reason: String,
    pub count: u64,
    /// The number of messages in each key scope.
    pub scopes: BTreeMap<String, u64>,
    /// The number of messages in each FIFO message group.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub groups: BTreeMap<String, u64>,
    /// When the first and the last failure happened.
    pub first_at: Option<String>,
    pub last_at: Option<String>,
    /// The key of the first message in `message_ids`.
    pub example_key: Option<String>,
    /// The complete error of that message.
    pub example_error: Option<String>,
    pub message_ids: Vec<String>,
}

/// What is remembered about a message.
struct Entry {
    id: String,
    group: Option<String>,
    failure: Option<LastFailure>,
}

/// The messages so far, by what is known about them.
#[derive(Default)]
pub(super) struct Causes(BTreeMap<CauseKind, Vec<Entry>>);

impl Causes {
    pub(super) fn add(&mut self, message: &Message, group: Option<String>, known: &Known) {
        let id = message.message_id.clone().unwrap_or_default();
        let failures = known.failures.as_ref();
        let failure = failures.and_then(|failures| failures.get(&id)).cloned();
        // If the key is from the body, only the failure log links the message to it.
        let stored = failure.as_ref().and_then(|last| last.fingerprint.as_ref());
        let is_processed = known.processed_by.contains_key(&id)
            || stored.is_some_and(|stored| matches_fingerprint(message, stored));
        let kind = match failure {
            _ if is_processed => CauseKind::Processed,
            Some(_) => CauseKind::Failed,
            None if failures.is_some() => CauseKind::NoRecordedFailure,
            None => CauseKind::NotLookedUp,
        };
        let entries = self.0.entry(kind).or_default();
        entries.push(Entry { id, group, failure });
    }

    /// Adds a message from the failure log.
    pub(super) fn add_logged(&mut self, message: FailedMessages) {
        let id = message.transport_message_id.unwrap_or_default();
        let failure = Some(LastFailure {
            transport_message_id: id.clone(),
            source: message.source,
            message_id: message.message_id,
            outcome: message.outcome,
            error: message.error.chars().take(500).collect(),
            first_at: message.first_at,
            last_at: message.last_at,
            fingerprint: None,
        });
        let group = message.group_id;
        let entries = self.0.entry(CauseKind::Failed).or_default();
        entries.push(Entry { id, group, failure });
    }

    /// Returns the causes, starting with the most common error. `unread` is the number of messages
    /// that a FIFO queue did not return.
    pub(super) fn finish(mut self, unread: u64) -> Vec<Cause> {
        let failed = self.0.remove(&CauseKind::Failed).unwrap_or_default();
        let failures = failed.iter().flat_map(|entry| &entry.failure);
        let errors = Vec::from_iter(failures.map(|failure| failure.error.as_str()));
        let mut causes = Vec::new();
        for reason in group_by_reason(&errors) {
            let entries = reason.members.iter().map(|position| &failed[*position]);
            causes.push(Cause {
                reason: reason.text,
                ..Cause::new(CauseKind::Failed, entries)
            });
        }
        causes.extend(self.0.iter().map(|(kind, all)| Cause::new(*kind, all)));
        causes.extend((unread > 0).then(|| Cause {
            count: unread,
            ..Cause::new(CauseKind::Unread, [])
        }));
        causes
    }
}

impl Cause {
    fn new<'a>(kind: CauseKind, entries: impl IntoIterator<Item = &'a Entry>) -> Self {
        let mut cause = Self {
            kind,
            reason: kind.description().to_owned(),
            ..Self::default()
        };
        for Entry { id, group, failure } in entries {
            cause.count += 1;
            cause.message_ids.push(id.clone());
            if let Some(group) = group {
                *cause.groups.entry(group.clone()).or_default() += 1;
            }
            let Some(failure) = failure else { continue };
            if cause.count == 1 {
                cause.example_key.clone_from(&failure.message_id);
                cause.example_error = Some(failure.error.clone());
            }
            if let Some(scope) = &failure.source {
                *cause.scopes.entry(scope.clone()).or_default() += 1;
            }
            let first_at = cause.first_at.take().into_iter();
            cause.first_at = first_at.chain([failure.first_at.clone()]).min();
            cause.last_at = cause.last_at.take().max(Some(failure.last_at.clone()));
        }
        cause
    }
}

impl CauseKind {
    fn description(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Processed => "already processed",
            Self::NoRecordedFailure => {
                "no recorded failure: the failure log is disabled (set LAMBDA_INBOX_FAILURE_LOG=on in the \
                 consumer), the function crashed, timed out, was throttled or could not reach the database, \
                 or they were retried only because another message failed"
            }
            Self::NotLookedUp => {
                "reason not looked up: for an inbox in Postgres, pass --function or set DATABASE_URL, and \
                 leave out --keys-kept; otherwise see the consumer's log"
            }
            Self::Unread => {
                "could not be read: SQS returns only the first ten messages in a message group until those \
                 are deleted"
            }
        }
    }
}
