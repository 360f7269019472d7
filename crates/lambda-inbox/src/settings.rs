//! The settings of a consumer's inbox, fixed at start-up.

use crate::deadline::Timing;
use crate::envelope::{Envelope, Resolver};
use crate::error::{EventError, InboxError};
use crate::key::KeyStrategy;
use crate::outcome::Report;
#[cfg(feature = "sqs")]
use crate::sqs::redelivery::Redelivery;
use lambda_inbox_store::{Consumer, Ignored, Patience, Table};
use std::num::NonZeroUsize;
use std::sync::Arc;

/// What an invocation does during a database outage: fail, or report each record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum OutagePolicy {
    /// The invocation fails if a record could not use the database and none committed.
    /// That shows in the function's `Errors`. Lambda does not poll slower for it; a program that polls by itself does.
    #[default]
    FailInvocation,
    /// Each record is reported as failed.
    ReportEach,
}

/// What happens to a message whose key was committed for another body.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum MismatchPolicy {
    /// It is reported, and goes to the dead-letter queue in the end.
    #[default]
    Report,
    /// It is skipped like a duplicate, with a warning. Its content is lost.
    Skip,
}

/// What happens to the test message that S3 sends when notifications are set up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum S3TestEvents {
    /// It is acknowledged with the outcome `ignored`, and the handler does not run.
    #[default]
    Ignore,
    /// It is handled like any other message.
    Handle,
}

/// How the [outbox](crate::outbox) makes the ids of the messages that a handler publishes. The next inbox skips an id that it
/// knows, so a handler that runs again after a restore must publish under the same ids.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum OutboxIds {
    /// The id comes from the consumer, its queue, the handled message's key, the destination and the number of the publication.
    /// It holds a recent time, so a time-ordered receiver takes it. But it stays the same only for a while:
    ///
    /// | the handled message's key | the time in the id | the id stays the same |
    /// |---|---|---|
    /// | the MessageId, on a standard queue | the hour of the first send | for ten days from then, also through `inboxctl redrive` |
    /// | the `inbox-id` from another outbox | the time in that id | for ten days from then, and then for ten days each; for a lasting id, always |
    /// | any other | the Monday before the send, 00:00 UTC | if it is sent again in the same week, and runs within ten days from that Monday |
    ///
    /// This is the default, so that an upgrade changes no ids.
    #[default]
    Dated,
    /// The id comes from the database's salt, the consumer, the handled message's key and body, the destination and the number of
    /// the publication. It is the same on any day and by any queue, and also in Node, Python and SQL. Choose this for a new consumer.
    ///
    /// It needs tables of version 13. A time-ordered receiver refuses such an id, so give its messages a
    /// [`fresh_id`](crate::outbox::Outgoing::fresh_id).
    Lasting,
}

pub(crate) type OutcomeHook = Arc<dyn Fn(&Report) + Send + Sync>;

pub(crate) struct Settings {
    pub(crate) consumer: Consumer,
    pub(crate) table: Table,
    /// How many messages of one invocation run at once.
    pub(crate) connections: NonZeroUsize,
    pub(crate) key: KeyStrategy,
    /// Fields that do not count if two bodies are compared.
    pub(crate) may_differ: Ignored,
    /// Outermost first.
    pub(crate) envelopes: Vec<Envelope>,
    pub(crate) resolver: Option<Resolver>,
    pub(crate) s3_test_events: S3TestEvents,
    /// Whether the Kafka records without a key are a group for each partition.
    pub(crate) partition_order: bool,
    pub(crate) timing: Timing,
    pub(crate) outage: OutagePolicy,
    pub(crate) mismatch: MismatchPolicy,
    pub(crate) outbox_ids: OutboxIds,
    pub(crate) hook: Option<OutcomeHook>,
    pub(crate) failure_log: bool,
    /// Whether a COMMIT may leave the flush to a later one of its connection.
    pub(crate) one_flush: bool,
    /// When a record of a source other than SQS is parked.
    pub(crate) patience: Patience,
    /// `None` if SQS alone decides when it delivers a message again.
    #[cfg(feature = "sqs")]
    pub(crate) redelivery: Option<Redelivery>,
    /// Whether the consumer sends what its messages have published.
    #[cfg(feature = "sqs")]
    pub(crate) sends_outbox: bool,
}

impl Settings {
    /// The error for an event that this consumer cannot take.
    pub(crate) fn event_error(&self, source: EventError) -> InboxError {
        let consumer = self.consumer.clone();
        InboxError::Event { consumer, source }
    }
}
