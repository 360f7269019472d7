//! Groups the messages of a dry run by why they are in the DLQ.

use super::keys::Known;
use super::message::matches_fingerprint;
use aws_sdk_sqs::types::Message;
use lambda_inbox_store::inspect::LastFailure;
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// A reason lists up to this many values of a word that differs between its errors.
const VALUES_MAX: usize = 5;

/// What is known about a group of messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum CauseKind {
    /// Their last failures have the same reason.
    #[default]
    Failed,
    Processed,
    NoRecordedFailure,
    /// The failure log was not read.
    NotLookedUp,
    /// A FIFO queue did not return them.
    Unread,
}

/// Messages that are in the DLQ for the same reason.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Cause {
    pub kind: CauseKind,
    /// The error, or else a description of `kind`. A word that differs between the errors is shown
    /// as `{401|503}`, or as `…` if it has many values.
    pub reason: String,
    pub count: u64,
    /// The number of messages in each key scope.
    pub scopes: BTreeMap<String, u64>,
    /// When the first and the last failure happened.
    pub first_at: Option<String>,
    pub last_at: Option<String>,
    /// The key of the first message in `message_ids`.
    pub example_key: Option<String>,
    /// The complete error of that message.
    pub example_error: Option<String>,
    pub message_ids: Vec<String>,
    /// The values of each word of the error, of which at most `VALUES_MAX + 1` are kept.
    #[serde(skip)]
    values: Vec<BTreeSet<String>>,
}

/// The causes so far, by their kind and the pattern of their error.
#[derive(Default)]
pub(super) struct Causes(BTreeMap<(CauseKind, String), Cause>);

impl Causes {
    pub(super) fn add(&mut self, message: &Message, known: &Known) {
        let id = message.message_id().unwrap_or_default();
        let failure = known
            .failures
            .as_ref()
            .and_then(|failures| failures.get(id));
        // If the key is from the body, only the failure log links the message to it.
        let stored = failure.and_then(|failure| failure.fingerprint.as_ref());
        let is_processed = known.processed_by.contains_key(id)
            || stored.is_some_and(|stored| matches_fingerprint(message, stored));
        let cause = match failure {
            _ if is_processed => self.of_kind(CauseKind::Processed),
            Some(failure) => self.of_failure(failure),
            None if known.failures.is_some() => self.of_kind(CauseKind::NoRecordedFailure),
            None => self.of_kind(CauseKind::NotLookedUp),
        };
        cause.count += 1;
        cause.message_ids.push(id.to_owned());
        let Some(failure) = failure else { return };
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

    /// Returns the causes, starting with the most common error. `unread` is the number of messages
    /// that a FIFO queue did not return.
    pub(super) fn finish(mut self, unread: u64) -> Vec<Cause> {
        if unread > 0 {
            self.of_kind(CauseKind::Unread).count = unread;
        }
        let mut causes = Vec::from_iter(self.0.into_values());
        for cause in &mut causes {
            cause.reason.extend(cause.values.drain(..).map(show_values));
        }
        causes.sort_by_key(|cause| (cause.kind, Reverse(cause.count)));
        causes
    }

    fn of_kind(&mut self, kind: CauseKind) -> &mut Cause {
        self.0
            .entry((kind, String::new()))
            .or_insert_with(|| Cause {
                kind,
                reason: kind.description().to_owned(),
                ..Cause::default()
            })
    }

    /// Errors are one reason if they differ only in the message's key or in words with digits.
    fn of_failure(&mut self, failure: &LastFailure) -> &mut Cause {
        let key = failure.source.iter().chain(&failure.message_id);
        let key = Vec::from_iter(key.flat_map(|text| words(text)));
        let pattern = words(&failure.error).map(|word| {
            let is_variable = word.contains(char::is_numeric) || key.contains(&word);
            if is_variable && word.starts_with(is_in_word) {
                "…"
            } else {
                word
            }
        });
        let entry = self.0.entry((CauseKind::Failed, pattern.collect()));
        let cause = entry.or_insert_with(|| Cause {
            values: vec![BTreeSet::new(); words(&failure.error).count()],
            ..Cause::default()
        });
        for (values, word) in cause.values.iter_mut().zip(words(&failure.error)) {
            if values.len() <= VALUES_MAX {
                values.insert(word.to_owned());
            }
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

fn show_values(values: BTreeSet<String>) -> String {
    match values.len() {
        1 => String::from_iter(values),
        ..=VALUES_MAX => format!("{{{}}}", Vec::from_iter(values).join("|")),
        _ => "…".to_owned(),
    }
}

/// Splits a text into words and the single characters between them.
fn words(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let end = text.find(|char| !is_in_word(char)).unwrap_or(text.len());
        let word;
        (word, text) = text.split_at(end.max(text.chars().next()?.len_utf8()));
        Some(word)
    })
}

fn is_in_word(char: char) -> bool {
    char.is_alphanumeric() || "-_…".contains(char)
}
