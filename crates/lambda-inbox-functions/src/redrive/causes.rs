//! Groups messages by why they have failed.

use super::keys::Known;
use super::message::matches_fingerprint;
use crate::reasons::group_by_reason;
use aws_sdk_sqs::types::Message;
use lambda_inbox_store::inspect::{LastFailure, UnprocessedMessage};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

/// What is known about a group of messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CauseKind {
    /// Their last failures have the same outcome and reason.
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
    /// The outcome of the last attempts, such as `failed` or `poison`, if `kind` is `Failed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<String>,
    /// The error, or else a description of `kind`. A word that differs between the errors is shown
    /// as `{401|503}`, or as `…` if it has many values.
    pub reason: String,
    pub count: u64,
    /// The number of messages of each consumer. A dry run leaves it empty, because it has only one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub consumers: BTreeMap<String, u64>,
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
    consumer: Option<String>,
    group: Option<String>,
    failure: Option<LastFailure>,
    /// The number of similar messages that have no entry, and are counted with this message.
    unlisted: u64,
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
        entries.push(Entry {
            id,
            consumer: None,
            group,
            failure,
            unlisted: 0,
        });
    }

    /// Takes messages from the failure log. The first message of each pattern also stands for those
    /// with that pattern that are not in `messages`.
    pub(super) fn from_log(messages: &[UnprocessedMessage]) -> Self {
        let mut unlisted = HashMap::new();
        for message in messages {
            *unlisted
                .entry(message.pattern)
                .or_insert(message.pattern_count) -= 1;
        }
        let entries = messages.iter().map(|message| Entry {
            id: message.failure.transport_message_id.clone(),
            consumer: Some(message.consumer.clone()),
            group: message.group_id.clone(),
            failure: Some(message.failure.clone()),
            unlisted: unlisted.remove(&message.pattern).unwrap_or_default(),
        });
        Self(BTreeMap::from([(CauseKind::Failed, entries.collect())]))
    }

    /// Returns the causes, starting with the most common error. `unread` is the number of messages
    /// that a FIFO queue did not return.
    pub(super) fn finish(mut self, unread: u64) -> Vec<Cause> {
        let failed = self.0.remove(&CauseKind::Failed).unwrap_or_default();
        let mut by_outcome: BTreeMap<&str, Vec<(&Entry, &str)>> = BTreeMap::new();
        for entry in &failed {
            if let Some(LastFailure { outcome, error, .. }) = &entry.failure {
                let same_outcome = by_outcome.entry(outcome.as_str()).or_default();
                same_outcome.push((entry, error.as_str()));
            }
        }
        let mut causes = Vec::new();
        for (outcome, failed) in by_outcome {
            let errors = Vec::from_iter(failed.iter().map(|(_, error)| *error));
            for reason in group_by_reason(&errors) {
                let entries = reason.members.iter().map(|position| failed[*position].0);
                causes.push(Cause {
                    outcome: Some(outcome.to_owned()),
                    reason: reason.text,
                    ..Cause::new(CauseKind::Failed, entries)
                });
            }
        }
        causes.sort_by_key(|cause| Reverse(cause.count));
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
        for entry in entries {
            cause.count += 1 + entry.unlisted;
            cause.message_ids.push(entry.id.clone());
            if let Some(consumer) = &entry.consumer {
                *cause.consumers.entry(consumer.clone()).or_default() += 1;
            }
            if let Some(group) = &entry.group {
                *cause.groups.entry(group.clone()).or_default() += 1;
            }
            let Some(failure) = &entry.failure else {
                continue;
            };
            if cause.message_ids.len() == 1 {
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
            Self::Processed => {
                "already processed: a redrive either deletes them, or sends them back for the consumer to skip"
            }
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
