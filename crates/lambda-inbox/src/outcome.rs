//! The result of processing one record.
//!
//! The public [`Outcome`] says what happened. A **verdict** is an outcome together with its reason.
//! Each record gets exactly one, and the partial batch response is built from them.

use crate::error::Outage;
use crate::redact::redact_urls;
use lambda_inbox_store::{Consumer, Key};
use std::borrow::Cow;
use std::fmt;
use std::time::Duration;

/// What happened to a record. After any of the first three outcomes, SQS may delete the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// The handler ran, and its effect committed together with the key.
    Processed,
    /// The message was skipped on purpose, for example because it is an S3 test event. Only its key
    /// was committed.
    Ignored,
    /// The key was committed by an earlier delivery.
    Duplicate,
    /// The key was already committed with a different body. Skipping this message as a duplicate
    /// would silently lose it.
    Mismatch,
    /// Another delivery with the same key is still being processed, or the inbox table is locked.
    /// On DynamoDB, repeated conflicts or throttling also have this outcome.
    Busy,
    /// The handler did not start, because there was no time or no connection, an earlier record of
    /// the same group failed, or finished records had to be acknowledged first.
    NotStarted,
    /// The handler or the database failed, and the transaction was rolled back.
    Failed,
    /// The record can never be processed, because it cannot be decoded, it has no key, or the
    /// handler returned a permanent error.
    Poison,
    /// The response to the COMMIT was lost, or the commit could not be confirmed on disk. The next
    /// delivery checks whether the message has committed.
    Unknown,
}

impl Outcome {
    /// Returns whether the database holds the message's key and effect, so that SQS may delete it.
    pub fn is_committed(self) -> bool {
        match self {
            Self::Processed | Self::Ignored | Self::Duplicate => true,
            Self::Mismatch
            | Self::Busy
            | Self::NotStarted
            | Self::Failed
            | Self::Poison
            | Self::Unknown => false,
        }
    }

    /// Returns the snake_case name that is used in logs, in metrics and on the command line.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Processed => "processed",
            Self::Ignored => "ignored",
            Self::Duplicate => "duplicate",
            Self::Mismatch => "mismatch",
            Self::Busy => "busy",
            Self::NotStarted => "not_started",
            Self::Failed => "failed",
            Self::Poison => "poison",
            Self::Unknown => "unknown",
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The result of one record, as it is passed to the outcome hook.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Report {
    /// The consumer that received the record.
    pub consumer: Consumer,
    /// The record's zero-based index in the event.
    pub position: usize,
    /// The SQS MessageId or a stream record's id, or `None` if it is missing or blank.
    pub message_id: Option<String>,
    /// The key, or `None` if the record could not be decoded or has no key.
    pub key: Option<Key>,
    /// What happened to the record.
    pub outcome: Outcome,
    /// The reason for the outcome, which is `None` only for [`Outcome::Processed`]. It never quotes
    /// the body, unless your own error message does. A URL's login and query are removed.
    pub reason: Option<String>,
}

/// A record's outcome, with its reason and the details that later steps need.
#[derive(Clone, Debug)]
pub(crate) struct Verdict {
    pub(crate) outcome: Outcome,
    /// The explanation for the log and for [`Report::reason`].
    pub(crate) reason: Option<Cow<'static, str>>,
    /// The SQLSTATE error code, if a statement failed.
    pub(crate) sqlstate: Option<String>,
    pub(crate) detail: VerdictDetail,
    /// The delay before the redelivery, if the handler asked for one.
    #[cfg_attr(not(feature = "sqs"), allow(dead_code))]
    pub(crate) retry_delay: Option<Duration>,
}

/// A distinction that the public [`Outcome`] does not make, but that affects what happens next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VerdictDetail {
    None,
    /// The database was unusable, which can fail the whole invocation.
    Outage,
    /// The record is acknowledged although it has not committed, because the mismatch policy says
    /// to skip it or because an earlier delivery has parked it (set it aside in a table).
    Skipped,
    /// A transaction with several records failed, and the record at fault is unknown.
    FailedInSet,
    /// The handler ran out of time.
    Stopped {
        /// How long the handler had run.
        running_time: Duration,
        /// If true, a stream record is not parked for this timeout, because other handlers used
        /// part of the invocation's time and this one might otherwise have finished.
        is_exempt_from_parking: bool,
    },
    /// The handler has a bug that someone must fix.
    HandlerBug,
}

impl Verdict {
    pub(crate) fn processed() -> Self {
        Self {
            outcome: Outcome::Processed,
            reason: None,
            sqlstate: None,
            detail: VerdictDetail::None,
            retry_delay: None,
        }
    }

    pub(crate) fn ignored() -> Self {
        Self::new(
            Outcome::Ignored,
            "this is a probe or S3's test message, so there is nothing to process",
        )
    }

    pub(crate) fn new(outcome: Outcome, reason: impl Into<Cow<'static, str>>) -> Self {
        let reason = match reason.into() {
            Cow::Owned(text) => Cow::Owned(redact_urls(&text)),
            constant @ Cow::Borrowed(_) => constant,
        };
        Self {
            outcome,
            reason: Some(reason),
            sqlstate: None,
            detail: VerdictDetail::None,
            retry_delay: None,
        }
    }

    pub(crate) fn not_started(reason: impl Into<Cow<'static, str>>) -> Self {
        Self::new(Outcome::NotStarted, reason)
    }

    /// Returns the verdict for a record that must not overtake an unfinished record in its group.
    pub(crate) fn group_blocked() -> Self {
        Self::not_started(
            "an earlier message of its group did not finish, so this message waits to preserve \
             the order",
        )
    }

    /// Returns the verdict for a record that is held back until its next delivery. If it ran now,
    /// its handler might crash the process before the duplicates in its batch have been
    /// acknowledged.
    pub(crate) fn postponed() -> Self {
        Self::not_started(
            "the message is postponed to its next delivery, so that finished messages in the \
             batch are acknowledged first; an earlier invocation probably timed out or crashed",
        )
    }

    pub(crate) fn too_late_to_start() -> Self {
        Self::not_started(
            "too little time was left to start it, so the message will be redelivered (see \
             LAMBDA_INBOX_RESERVE_MS)",
        )
    }

    /// Returns the verdict for a record that could not run because the database was unusable.
    pub(crate) fn outage(Outage(reason): Outage) -> Self {
        Self::not_started(reason).with_detail(VerdictDetail::Outage)
    }

    pub(crate) fn failed(reason: impl Into<Cow<'static, str>>) -> Self {
        Self::new(Outcome::Failed, reason)
    }

    pub(crate) fn poison(reason: impl ToString) -> Self {
        Self::new(Outcome::Poison, reason.to_string())
    }

    pub(crate) fn with_detail(self, detail: VerdictDetail) -> Self {
        Self { detail, ..self }
    }

    pub(crate) fn with_sqlstate(self, sqlstate: Option<String>) -> Self {
        Self { sqlstate, ..self }
    }

    pub(crate) fn is_outage(&self) -> bool {
        self.detail == VerdictDetail::Outage
    }

    /// Returns whether SQS must redeliver the message, which is the case unless it has committed or
    /// is skipped on purpose. On a FIFO queue, the later messages of its group must then not run.
    pub(crate) fn needs_redelivery(&self) -> bool {
        !self.outcome.is_committed() && self.detail != VerdictDetail::Skipped
    }
}
