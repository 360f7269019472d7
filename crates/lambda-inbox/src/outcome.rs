//! The verdict on one record.

use crate::error::Outage;
use lambda_inbox_store::{Consumer, Key};
use std::borrow::Cow;
use std::fmt;
use std::time::Duration;

/// What happened to a record. SQS may delete it after any of the first three.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// Key and effect committed now.
    Processed,
    /// There was nothing to do, by design; the key committed.
    Ignored,
    /// The key was committed by an earlier delivery.
    Duplicate,
    /// The key was committed for another body. A silent skip would lose this one.
    Mismatch,
    /// Another delivery holds the key.
    Busy,
    /// The record was not touched: no time, no connection, an earlier record of its group failed, or finished records are
    /// acknowledged first.
    NotStarted,
    /// The handler or the database failed, and the transaction was rolled back.
    Failed,
    /// The record can never be processed: it does not decode, has no key, or the handler said so.
    Poison,
    /// The answer to COMMIT was lost. The next delivery finds out whether it committed.
    Unknown,
}

impl Outcome {
    /// Whether the database holds this message's key and effect, so that SQS may delete the message.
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

    /// The name in logs, metrics and the command line: snake_case.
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

/// One record's verdict, as the outcome hook sees it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Report {
    /// The consumer.
    pub consumer: Consumer,
    /// The record's place in the event, from 0.
    pub position: usize,
    /// The SQS MessageId; `None` if the record has none that can be reported.
    pub message_id: Option<String>,
    /// The key; `None` if the record did not decode or has none.
    pub key: Option<Key>,
    /// The verdict.
    pub outcome: Outcome,
    /// The reason; `None` only for [`Outcome::Processed`]. It never quotes the body, unless your own error's text does.
    pub reason: Option<String>,
}

/// An outcome with its reason, on its way to the response.
#[derive(Clone, Debug)]
pub(crate) struct Verdict {
    pub(crate) outcome: Outcome,
    pub(crate) reason: Option<Cow<'static, str>>,
    /// The server's code, if a statement failed.
    pub(crate) sqlstate: Option<String>,
    pub(crate) detail: VerdictDetail,
    /// When SQS should deliver the message again, if the handler has said so.
    #[cfg_attr(not(feature = "sqs"), allow(dead_code))]
    pub(crate) retry_delay: Option<Duration>,
}

/// What a verdict means beyond its record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VerdictDetail {
    None,
    /// The database could not be used at all.
    Outage,
    /// The mismatch policy says to skip, or an earlier delivery has parked it. So the record is not reported.
    Skipped,
    /// A set of several records failed, and it is unknown which of them caused that.
    FailedInSet,
    /// The handler ran out of time.
    Stopped {
        /// How long it had run.
        ran: Duration,
        /// Whether other handlers had used up part of the time, so that it may merely be slow.
        is_excused: bool,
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
            "a probe or S3's test message: there is nothing to do",
        )
    }

    pub(crate) fn new(outcome: Outcome, reason: impl Into<Cow<'static, str>>) -> Self {
        Self {
            outcome,
            reason: Some(reason.into()),
            sqlstate: None,
            detail: VerdictDetail::None,
            retry_delay: None,
        }
    }

    pub(crate) fn not_started(reason: impl Into<Cow<'static, str>>) -> Self {
        Self::new(Outcome::NotStarted, reason)
    }

    pub(crate) fn group_blocked() -> Self {
        Self::not_started("an earlier message of its group did not finish, and order is kept")
    }

    pub(crate) fn deferred() -> Self {
        Self::not_started(
            "it is delivered again, so that finished messages of its batch are acknowledged first; an earlier invocation \
             has probably timed out or crashed",
        )
    }

    pub(crate) fn no_time() -> Self {
        Self::not_started(
            "too little time was left to start it, so it is delivered again (see LAMBDA_INBOX_RESERVE_MS)",
        )
    }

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

    /// Whether SQS must keep the message. On a FIFO queue, no later message of its group may run after it.
    pub(crate) fn needs_redelivery(&self) -> bool {
        !self.outcome.is_committed() && self.detail != VerdictDetail::Skipped
    }
}
